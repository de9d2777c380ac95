#!/bin/sh
# Installs and starts a node of quorate. Run it as root, and again whenever this folder has changed.
# It never touches data, never replaces a key or the configuration, and restarts no running node.
set -eu
cd "$(dirname "$0")"

cluster='shop'
node='n2'
address='10.77.2.2'
etc=/etc/quorate
units=/etc/systemd/system

fail() {
  echo "install.sh: $1. Nothing was changed." >&2
  exit 1
}

# put OWNER MODE FILE DIRECTORY: replaces the file atomically, because a running node reloads it.
put() {
  install -o "$1" -g "$1" -m "$2" "$3" "$4/$3.new"
  sync "$4/$3.new"
  mv "$4/$3.new" "$4/$3"
}

[ "$(id -u)" = 0 ] || fail "run this as root"
[ -d /run/systemd/system ] || fail "this machine doesn't run systemd"
for program in quorated quoratectl; do
  [ -x /usr/local/bin/$program ] || fail "copy $program to /usr/local/bin first"
done
if command -v ip >/dev/null && ! ip route get "$address" 2>/dev/null | grep -q '^local'; then
  fail "this is the folder of $node at $address, which is no address of this machine"
fi
if [ -e $etc/quorate.toml ]; then
  cmp -s ca.pem $etc/ca.pem || fail "this machine's node has another CA, so it belongs to another cluster"
  cmp -s node.key $etc/node.key || fail "this machine's node has another key, so this is not its folder"
elif [ -e $units/quorated.service ]; then
  fail "this machine has a node that was installed by hand"
fi

id quorate >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/quorate --shell /bin/false quorate
install -d -m 755 $etc $units
install -d -o quorate -g quorate -m 700 /var/lib/quorate
put root 644 ca.pem $etc
put root 644 node.pem $etc
put root 644 seeds.env $etc
put root 600 operator.env $etc
put quorate 600 node.key $etc
[ -e /var/lib/quorate/keys ] || put quorate 600 keys /var/lib/quorate
[ -e $etc/quorate.toml ] || put quorate 600 quorate.toml $etc
cmp -s quorate.toml $etc/quorate.toml || echo "Kept $etc/quorate.toml, which differs from the one in this folder."

put root 644 quorated.service $units
enable=quorated.service
# A witness has no data to back up.
if [ -e backup.env ]; then
  put root 600 backup.env $etc
  put root 644 quorate-backup.service $units
  put root 644 quorate-backup.timer $units
  enable="$enable quorate-backup.timer"
fi

echo "Starting $node of the cluster $cluster. This takes up to 15 s while other machines are missing."
systemctl daemon-reload
if ! systemctl enable --quiet --now $enable; then
  journalctl --unit=quorated --lines=5 --no-pager --output=cat >&2
  exit 1
fi
echo "$node: $(systemctl show --value --property=StatusText quorated)"
