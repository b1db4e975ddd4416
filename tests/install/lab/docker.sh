# shellcheck shell=bash
# Three machines, each with a Docker engine and a copy of deploy/. Read by `lab`.

start()
{
    mkdir -p .docker/cli-plugins && ln -s "$LAB/conda/bin/docker-compose" .docker/cli-plugins/
    # The Dockerfile's last stage as it is. Its first stage needs a registry, so `run` has done that work.
    sed -i '1,/^FROM scratch/c FROM scratch AS build\nADD layer.tar /image\nFROM scratch' deploy/Dockerfile
    # A container cannot ask for more open files than the lab's own hard limit.
    [ "$(ulimit -Hn)" -ge 65536 ] || sed -i "s/nofile: 65536/nofile: $(ulimit -Hn)/" deploy/compose*.yaml
    for i in 1 2 3; do
        boot $i
        mkdir m$i/clone && cp -r deploy m$i/clone/ && cp "$LAB"/layers/* m$i/clone/layer.tar
        await test -e m$i/settled
        await on $i docker info
    done
}

machine()
{
    settle
    [ -d etc ] || cp -a "$LAB/root/etc" etc
    cp -a /etc/alternatives etc/ && cp /etc/{resolv.conf,ld.so.cache} etc/ && mount --rbind etc /etc
    mkdir -p srv backups && mount --bind srv /srv && mount --bind backups /var/backups
    : >settled
    dockerd &>>dockerd.log &
    sleep infinity & wait
}
