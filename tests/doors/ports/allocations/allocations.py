"""Started by allocations.sh, with the same arguments."""

import sys

from http_requests import api, console, mns, sqs
from stream_requests import beanstalk, grpc, remoting
from sweep import FailingGateway

PROTOCOLS = {protocol.__name__: protocol for protocol in (api, console, sqs, mns, beanstalk, grpc, remoting)}

with FailingGateway(*sys.argv[2:]) as gateway:
    PROTOCOLS[sys.argv[1]](gateway)
print(f"{gateway.kinds} kinds of requests, {gateway.failures} failed allocations, {gateway.wrong} wrong responses")
sys.exit(gateway.wrong > 0 or gateway.kinds == 0)
