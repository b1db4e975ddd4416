#!/usr/bin/env bash
# An ordinary day of programs that were written for Alibaba MNS, with the maker's clients, on three nodes whose leader is
# killed and started again meanwhile: each task is done, no program sees an error. They are told nothing but the endpoint
# and a key. The cluster wants logins, and the gateway checks their signatures.
#
# usage: HOLDFAST_BUILD=build tests/doors/mns/clients.sh
#
# The clients are installed from PyPI and by Maven, into the build folder. One that cannot be had is skipped, and named.
# shellcheck disable=SC2154 # door_day.sh sets what is not set here
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=tests/lib/door_day.sh
. tests/lib/door_day.sh mns

packages_of_java()
{
    [ -e "$installed/java/made" ] && return 0
    rm -rf "$installed/java"
    mkdir -p "$installed/java"
    cat >"$installed/java/pom.xml" <<'POM'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>day</groupId><artifactId>day</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>com.aliyun.mns</groupId><artifactId>aliyun-sdk-mns</artifactId><version>1.1.9.2</version></dependency>
    <!-- Java 11 and later have no JAXB, which this client reads errors with. -->
    <dependency><groupId>javax.xml.bind</groupId><artifactId>jaxb-api</artifactId><version>2.3.1</version></dependency>
    <dependency><groupId>org.glassfish.jaxb</groupId><artifactId>jaxb-runtime</artifactId><version>2.3.9</version></dependency>
  </dependencies>
</project>
POM
    (cd "$installed/java" && mvn -q -B dependency:copy-dependencies -DoutputDirectory=jars) && touch "$installed/java/made"
}

eval "$("$build/holdfast" user key worker former --key-secret-file "$work/keys")"
"$build/holdfast" user revoke-token worker former >/dev/null
python3 tests/doors/mns/keys.py "$url" "$key_id" "$key_secret" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"

if python python aliyun-mns-sdk >"$work/install" 2>&1; then
    day 'Python client' "$installed/python/bin/python" tests/doors/mns/day.py "$url" "$key_id" "$key_secret"
else skip 'Python client'; fi
if command -v mvn >/dev/null && command -v javac >/dev/null && packages_of_java >"$work/install" 2>&1; then
    day 'Java client' java -cp "$installed/java/jars/*" tests/doors/mns/Day.java "$url" "$key_id" "$key_secret"
else skip 'Java client'; fi
finish
