#!/usr/bin/env bash
# Install the servers that tests/bench/doors.py measures the gateway beside: goaws from its Go module, moto from PyPI,
# ElasticMQ and RocketMQ by Maven. A server that cannot be had is named and left out. beanstalkd is Debian's package.
#
# usage: tests/bench/originals.sh FOLDER
set -euo pipefail
mkdir -p "${1:?usage: tests/bench/originals.sh FOLDER}"
cd "$1"

# jars GROUP VERSION ARTIFACT...: into jars/, with all that they need.
jars()
{
    {
        echo '<project><modelVersion>4.0.0</modelVersion>'
        echo '<groupId>bench</groupId><artifactId>bench</artifactId><version>1</version><dependencies>'
        for artifact in "${@:3}"; do
            echo "<dependency><groupId>$1</groupId><artifactId>$artifact</artifactId><version>$2</version></dependency>"
        done
        echo '</dependencies></project>'
    } >pom.xml
    mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars
}

install_here()
{
    case $1 in
    goaws) GOBIN=$PWD go install github.com/Admiral-Piett/goaws/app/cmd@v0.5.4 && mv cmd goaws ;;
    moto) python3 -m venv . && bin/pip install -q --no-compile 'moto[sqs]>=5,<6' flask flask-cors ;;
    elasticmq) jars org.elasticmq 1.6.11 elasticmq-server_2.13 ;;
    rocketmq) jars org.apache.rocketmq 5.3.3 rocketmq-proxy rocketmq-namesrv rocketmq-tools ;;
    esac
}

for name in goaws moto elasticmq rocketmq; do
    mkdir -p $name
    if [ -e $name/made ] || (cd $name && install_here $name >install.log 2>&1 && touch made); then
        echo "$name: installed"
    else
        echo "$name: left out, see $PWD/$name/install.log"
    fi
done
