"""Both forms of MNS's signature let a key in, and each wrong one is refused with its own code.

usage: python3 tests/doors/mns/keys.py URL KEY SECRET REVOKED_KEY ITS_SECRET
"""

import base64
import hmac
import sys
import time
from email.utils import formatdate

from behaviour import Mns, refused

VERSION = "x-mns-version:2015-06-06\n"


def first_form(key, secret, now, path="/queues", headers=VERSION):
    text = f"GET\n\n\n{formatdate(now, usegmt=True)}\n{headers}{path}"
    return f"MNS {key}:" + base64.b64encode(hmac.digest(secret.encode(), text.encode(), "sha1")).decode()


def second_form(key, secret, now, path="/queues", headers=VERSION):
    moment = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now))
    scope = f"{moment[:8]}/cn-hangzhou/mns/aliyun_v4_request"
    signature = ("aliyun_v4" + secret).encode()
    for part in (*scope.split("/"), f"MNS4-HMAC-SHA256\n{moment}\n{scope}\nGET\n{path}\n\n{headers}\n"):
        signature = hmac.digest(signature, part.encode(), "sha256")
    return f"MNS4-HMAC-SHA256 Credential={key}/{scope},Signature={signature.hex()}"


def main(url, key, secret, *revoked):
    mns, now = Mns(url), int(time.time())
    date = {"Date": formatdate(now, usegmt=True)}
    for form in (first_form, second_form):
        right = form(key, secret, now)
        assert mns("GET", "/queues", Authorization=right, **date)[0] == 200
        signed = form(key, secret, now, headers=f"x-mns-date:{date['Date']}\n{VERSION}")
        assert mns("GET", "/queues", Authorization=signed, x_mns_date=date["Date"])[0] == 200
        for code, status, authorization, headers in (
            ("SignatureDoesNotMatch", 403, form(key, "another", now), date),
            ("InvalidAccessKeyId", 403, form(*revoked, now), date),
            ("InvalidAuthorizationHeader", 400, right.split()[0] + " half", date),
            ("MissingDateHeader", 400, right, {}),
            ("InvalidDateHeader", 400, right, {"Date": "today"}),
            ("TimeExpired", 408, form(key, secret, now - 1000), {"Date": formatdate(now - 1000, usegmt=True)}),
        ):
            assert refused(code, mns, "GET", "/queues", Authorization=authorization, **headers).status == status
    print("mns clients: a request gets in with its own signature only")


if __name__ == "__main__":
    main(*sys.argv[1:])
