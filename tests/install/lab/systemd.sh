# shellcheck shell=bash
# Three Debian machines that boot systemd, with Holdfast as `cmake --install` leaves it. Root's SSH works between all of
# them, and from a fourth, which is the operator's. Read by `lab`.

start()
{
    ssh-keygen -q -t ed25519 -N '' -f id_ed25519
    for i in 1 2 3 4; do boot $i; done
    for i in 1 2 3 4; do await on $i systemctl is-active ssh; done
}

machine()
{
    mkdir -p root changes work
    mount -t overlay -o "userxattr,lowerdir=$LAB/root,upperdir=changes,workdir=work" overlay root
    cd root || exit
    if [ ! -d .host ]; then
        mkdir -p .host root/.ssh && cp -r "$LAB/stage/usr" . && cp -r "$LAB/deploy" root/
        cp "$S/id_ed25519" root/.ssh/ && cp "$S/id_ed25519.pub" root/.ssh/authorized_keys
        echo "10.0.0.* $(cat etc/ssh/ssh_host_ed25519_key.pub)" >root/.ssh/known_hosts
        echo "m$1" >etc/hostname && echo "127.0.0.1 localhost" >etc/hosts && : >etc/resolv.conf
        openssl rand -hex 16 >etc/machine-id
        rm -f etc/systemd/system/timers.target.wants/*
    fi
    mount -t proc proc proc && mount -t sysfs -o ro sysfs sys && mount -t cgroup2 cgroup2 sys/fs/cgroup
    mount -t tmpfs -o mode=755 tmpfs run && mount -t tmpfs -o mode=755 tmpfs dev
    for device in null zero full random urandom tty; do : >dev/$device && mount --bind /dev/$device dev/$device; done
    mkdir dev/{pts,shm} && mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts && ln -s pts/ptmx dev/ptmx
    pivot_root . .host && umount --lazy /.host
    exec env -i container=lab /lib/systemd/systemd --system
}
