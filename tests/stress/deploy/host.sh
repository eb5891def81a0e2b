#!/bin/sh
# host.sh NAME NUMBER TREE NSPAWN_ARGUMENTS...: runs a systemd-nspawn container at 10.0.0.NUMBER, in a Sandbox and a
# private mount namespace. Removes it when standard input closes, so also if the test is killed.
set -eu
name=$1 number=$2 tree=$3
shift 3
groups='' container=''

clean_up() {
  set +e
  # The death of the container's init ends all its processes.
  [ -z "$container" ] || kill -KILL $(pgrep -P "$container")
  wait
  for group in $groups; do
    echo $$ >"$group/../cgroup.procs"
    find "$group" -depth -type d -exec rmdir {} +
  done
}
trap clean_up EXIT

# systemd and Docker take over the cgroups that they start in.
for line in $(cat /proc/self/cgroup); do
  controller=$(echo "$line" | cut -d: -f2 | sed 's/^name=//')
  parent=/sys/fs/cgroup/${controller:-unified}${line#*:*:}
  [ -d "$parent" ] || continue
  group=$parent/drafty-$name-$$
  mkdir "$group"
  groups="$groups $group"
  [ "$controller" != cpuset ] || cp "$parent/cpuset.cpus" "$parent/cpuset.mems" "$group"
  # By default, a whole host would get the CPU share of one thread.
  [ ! -e "$group/cpu.shares" ] || echo 6144 >"$group/cpu.shares"
  echo $$ >"$group/cgroup.procs"
done

mount -t tmpfs run /run
ip netns add host
ip link add "$name" up master br0 type veth peer name eth0 netns host
ip -n host -batch - <<END
link set lo up
link set eth0 up
address add 10.0.0.$number/24 dev eth0
route add default via 10.0.0.254
END

mkdir -p "$name/upper" "$name/work" "$name/root" "$name/docker" "$name/home"
mount -t overlay -o "lowerdir=$tree,upperdir=$name/upper,workdir=$name/work" root "$name/root"
systemd-nspawn --quiet --register=no --keep-unit --console=pipe --resolv-conf=off --link-journal=no \
  --network-namespace-path=/run/netns/host --machine="$name" --directory="$name/root" \
  --bind-ro="$PWD/hosts:/etc/hosts" --bind-ro="$PWD/local:/mnt" --bind="$PWD/$name/home:/home" \
  --bind="$PWD/$name/docker:/var/lib/docker" "$@" &
container=$!
echo "$container" >"$name/pid"
cat
