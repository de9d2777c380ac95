#!/bin/sh
# Installs and starts a node of quorate. Run it as root, and again whenever this folder has changed.
# It never touches data or the gossip keys, and refuses to replace a file that was edited.
#
# With --restart, it also restarts a running node, once the cluster can spare it. Use that on one machine at a time.
set -eu
cd "$(dirname "$0")"

cluster='{{cluster}}'
node='{{node}}'
# Empty for a machine with a host name.
address='{{address}}'
# The unit that runs the node. Any other than quorated belongs to a service with an embedded node.
unit='{{unit}}'
# The API of this machine comes first.
apis='{{apis}}'
is_alone={{is_alone}}
has_backups={{has_backups}}

bin=/usr/local/bin
etc=/etc/quorate
home=/var/lib/quorate
units=/etc/systemd/system
# The checksums of the certificates, which have no line for that.
certificates=$etc/certificates.sha256
# Names the run of the unit that has outdated files.
outdated=/run/quorate-outdated

main() {
  case "$*" in
  '') restarts=false ;;
  --restart) restarts=true ;;
  *) refuse "the only option is --restart" ;;
  esac
  check_machine
  check_identity
  check_edits
  check_data_dir
  if ! systemctl is-active --quiet $unit; then
    install_files
    start
    return
  fi
  check_token
  note_outdated_run
  install_files
  if $restarts; then
    restart
  elif [ -e $outdated ] && [ "$(cat $outdated)" = "$(property InvocationID)" ]; then
    echo "$node: installed. A restart is due: run this again with --restart, on one machine at a time."
  else
    echo "$node: installed. That needs no restart."
  fi
}

check_machine() {
  [ "$(id -u)" = 0 ] || refuse "run this as root"
  [ -d /run/systemd/system ] || refuse "this machine doesn't run systemd"
  [ -x $bin/quoratectl ] || refuse "copy or link quoratectl to $bin first"
  if [ -n "$address" ] && command -v ip >/dev/null && ! ip route get "$address" 2>/dev/null | grep -q '^local'; then
    refuse "this is the folder of $node at $address, which is no address of this machine"
  fi
  if [ $unit = quorated ]; then
    [ -x $bin/quorated ] || refuse "copy quorated to $bin first"
    problems=$($bin/quorated --check-config --config quorate.toml 2>&1 >/dev/null) ||
      refuse "this machine's quorated rejects the options: $problems"
  else
    [ "$(property LoadState)" = loaded ] || refuse "install your unit $unit first, without starting it"
    if systemctl is-enabled --quiet quorated 2>/dev/null; then
      refuse "$unit takes the place of quorated, so run 'systemctl disable --now quorated' first"
    fi
  fi
  user=$(property User)
  case $user in
  '' | quorate) ;;
  *) id "$user" >/dev/null 2>&1 || refuse "create the user $user, as whom $unit runs" ;;
  esac
}

check_identity() {
  if [ -e $etc/node.key ]; then
    ! cmp -s node.key $etc/node.key || return 0
  elif [ ! -e $etc/quorate.toml ] && [ ! -e $units/quorated.service ]; then
    return
  fi
  if cmp -s ca.pem $etc/ca.pem; then
    refuse "this machine's node has another key, so this is not its folder.
To make it $node, remove the old member and stop it. Then move $etc, $home and
$units/quorated.service away, and run this again"
  fi
  refuse "this machine has a node of another cluster, or one that was installed by hand.
To bring its data into $cluster, save it with 'quoratectl backup FILE', and stop it. Then move $etc, $home
and $units/quorated.service away, run this again, and finish with 'quoratectl init --from FILE'"
}

check_edits() {
  edits=
  in_options="put the change into options.toml, and run 'quoratectl setup' again"
  check_edit quorate.toml $etc "$in_options"
  check_edit operator.env $etc "tokens and addresses belong in cluster.toml"
  check_certificate ca.pem "put it beside cluster.toml, and run 'quoratectl setup' again"
  check_certificate node.pem "put it into the folder $node beside cluster.toml"
  if [ $unit = quorated ]; then
    check_edit quorated.service $units "put the change into a drop-in, with 'systemctl edit quorated'"
  fi
  if $has_backups; then
    check_edit backup.env $etc "put the change into a drop-in, with 'systemctl edit quorate-backup'"
    for file in quorate-backup.service quorate-backup.timer; do
      check_edit $file $units "put the change into a drop-in, with 'systemctl edit $file'"
    done
  fi
  # Release 0.1.3 has installed this file.
  if grep -qsvE '^(QUORATE__CLUSTER__(SEEDS|JOIN|MIN_NODES)=|#|$)' $etc/seeds.env; then
    note_edit $etc/seeds.env "options belong in options.toml, and other variables in a drop-in of quorated"
  fi
  [ -z "$edits" ] || refuse "these files were edited:$edits
Once the changes are in their place, copy this folder again. Then move each edited file away, and run this again"
}

# check_edit FILE DIRECTORY ADVICE
check_edit() {
  is_unedited "$1" || refuse "$1 in this folder was edited: $3. Then copy the folder again"
  [ ! -e "$2/$1" ] || is_unedited "$2/$1" || cmp -s "0.1.3/$1" "$2/$1" || note_edit "$2/$1" "$3"
}

# check_certificate FILE ADVICE
check_certificate() {
  if [ -e "$etc/$1" ] && ! cmp -s "$1" "$etc/$1" && ! cmp -s "0.1.3/$1" "$etc/$1"; then
    grep -qsxF "$(sha256sum "$etc/$1")" $certificates || note_edit "$etc/$1" "$2"
  fi
}

# The first line of a generated file has the checksum of the others.
is_unedited() {
  head -n 1 "$1" | grep -q " $(tail -n +2 "$1" | sha256sum | cut -c 1-16)\$"
}

note_edit() {
  edits="$edits
  $1: $2."
}

check_data_dir() {
  old=$(data_dir $etc/quorate.toml)
  new=$(data_dir quorate.toml)
  if [ -n "$old" ] && [ -e "$old/lock" ] && [ ! -e "$new/lock" ]; then
    refuse "the node would leave its data in $old behind. Stop $unit, move that directory to $new, and run this again"
  fi
}

data_dir() {
  [ ! -e "$1" ] || sed -n "s/^data_dir = [\"']\(.*\)[\"']\$/\1/p" "$1"
}

check_token() {
  if is_any_node_ready && ! within 3 --api "$apis" members; then
    refuse "the running cluster doesn't accept the token of this folder.
If the old tokens were revoked before the nodes had the new ones, append revoked.toml to cluster.toml, run
'quoratectl setup' again, and follow its steps. To refuse all their holders at once, stop $unit, and run this again"
  fi
}

note_outdated_run() {
  if ! is_current; then
    property InvocationID >$outdated
  fi
}

is_current() {
  cmp -s quorate.toml $etc/quorate.toml && [ "$(stat -c %U $etc/node.key)" = "$(unit_user)" ] || return
  [ $unit = quorated ] || return 0
  cmp -s quorated.service $units/quorated.service && [ "/proc/$(property MainPID)/exe" -ef $bin/quorated ]
}

install_files() {
  id quorate >/dev/null 2>&1 || useradd --system --user-group --home-dir $home --shell /bin/false quorate
  install -d -m 755 $etc $units
  # The key comes first, because it identifies the machine if this script is interrupted.
  [ -e $etc/node.key ] || put root 600 node.key $etc
  [ $unit != quorated ] || put root 644 quorated.service $units
  if $has_backups; then
    put root 600 backup.env $etc
    put root 644 quorate-backup.service $units
    put root 644 quorate-backup.timer $units
  fi
  systemctl daemon-reload

  # A running node must keep its access, so only `start` changes the owner.
  owner=$(stat -c %U $etc/node.key)
  [ -d $home ] || install -d -o "$owner" -m 700 $home
  [ -e $home/keys ] || put "$owner" 600 keys $home
  put root 644 ca.pem $etc
  put root 644 node.pem $etc
  sha256sum $etc/ca.pem $etc/node.pem >$certificates
  put root 600 operator.env $etc
  put "$owner" 600 quorate.toml $etc
  rm -f $etc/seeds.env

  systemctl enable --quiet $unit
  if $has_backups; then
    systemctl enable --quiet --now quorate-backup.timer
  fi
}

# put OWNER MODE FILE DIRECTORY: replaces the file atomically, because a running node reloads it.
put() {
  install -o "$1" -m "$2" "$3" "$4/$3.new"
  sync "$4/$3.new"
  mv "$4/$3.new" "$4/$3"
}

start() {
  echo "Starting $node of the cluster $cluster."
  systemctl stop $unit
  user=$(unit_user)
  chown "$user:" $etc/node.key $etc/quorate.toml
  [ "$(stat -c %U $home)" = "$user" ] || chown -R "$user:" $home
  if ! systemctl start $unit || ! within 20 probe livez; then
    journalctl --unit=$unit --lines=5 --no-pager --output=cat >&2
    fail "the files are installed, but $unit doesn't serve the API of $node"
  fi
  state=$(property StatusText)
  echo "$node: ${state:-started. 'quoratectl status' names the next step}"
}

restart() {
  if $is_alone; then
    echo "$node is the only machine, so requests fail while it restarts."
  else
    echo "Asking whether the cluster can spare $node."
    # The machine before this one may have only just returned.
    within 20 --api "$apis" can-stop "$node" ||
      fail "the files are installed, but $node was not restarted. Run this again later, or accept an outage with 'systemctl restart $unit'"
  fi
  # A node without a cluster or a leader has nobody to catch up with.
  if ! is_any_node_ready; then
    start
    return
  fi
  start
  echo "Waiting until $node has caught up."
  within 300 probe readyz || fail "$node is not ready, so restart no other machine. See 'journalctl --unit=$unit'"
  echo "$node has caught up."
}

is_any_node_ready() {
  for api in $(echo "$apis" | tr , ' '); do
    ! ctl --api "$api" probe readyz >/dev/null 2>&1 || return 0
  done
  return 1
}

# within SECONDS ARGUMENTS: repeats quoratectl until it succeeds, or prints its last answer.
within() {
  deadline=$(($(date +%s) + $1))
  shift
  until answer=$(ctl "$@" 2>&1); do
    if [ "$(date +%s)" -ge $deadline ]; then
      echo "$answer" >&2
      return 1
    fi
    sleep 0.5
  done
}

ctl() (
  . ./operator.env
  $bin/quoratectl "$@"
)

# A drop-in may name another user.
unit_user() {
  user=$(property User)
  id -un "${user:-root}"
}

property() {
  systemctl show --value --property="$1" $unit
}

refuse() {
  fail "$1. Nothing was changed"
}

fail() {
  echo "install.sh: $1." >&2
  exit 1
}

main "$@"
