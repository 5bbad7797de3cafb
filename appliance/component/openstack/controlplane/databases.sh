# Saves and replaces the control plane's databases. Arguments: a verb, and its operands. MYSQL, OVN and IMAGES name the
# directories of the state.
#
# MariaDB's directory is only ever replaced by one atomic rename. The files roost-* in it describe it, so they change
# together with it. OVN's databases travel in it too, until finish has moved them out.
set -eu
data=$MYSQL/data

sql() {
	mariadb --no-defaults --socket="$SOCKET" --default-character-set=utf8mb4 --batch --sandbox \
		--skip-print-query-on-error "$@"
}

# scratch DIRECTORY... removes directories, and again after a failure: they share their space with the live databases.
scratch() {
	rm -rf "$@"
	trap "[ \$? = 0 ] || rm -rf $*" EXIT
}

# write FILE replaces a file with the standard input.
write() { cat >"$1.new" && sync "$1.new" && mv "$1.new" "$1" && sync "${1%/*}"; }

contents() {
	while read -r kind id name from; do
		echo "SELECT JSON_OBJECT('kind', '$kind', 'id', $id, 'name', IFNULL($name, '')) FROM $from;"
	done <<-END | sql --raw --skip-column-names
		vm uuid display_name nova.instances WHERE deleted = 0
		volume id display_name cinder.volumes WHERE deleted = 0
		image id name glance.images WHERE deleted = 0
		network id name neutron.networks
		router id name neutron.routers
		port id name neutron.ports
		project id name keystone.project WHERE is_domain = 0
		user user_id name keystone.local_user
	END
}

revisions() { sql -e 'CHECKSUM TABLE neutron.ovn_revision_numbers'; }

# dump SERIES DATABASE... Neutron would not notice a change that it has written to OVN between the two copies, so they
# are repeated after one. The last attempt is better than no dump.
dump() {
	scratch "$MYSQL/dump"
	mkdir -m 0700 "$MYSQL/dump" && cd "$MYSQL/dump"
	echo "$1" >series
	shift
	contents >contents.json
	before=
	[ ! -e "$data/roost-before.json" ] || { cp "$data/roost-before.json" before.json && before=before.json; }
	for attempt in 1 2 3; do
		written=$(revisions)
		ovsdb-client --timeout=60 backup "unix:$NORTH" >ovn-nb.db
		mariadb-dump --no-defaults --socket="$SOCKET" --single-transaction --hex-blob --databases "$@" >mariadb.sql
		[ "$(revisions)" != "$written" ] || break
		echo "networks have changed during attempt $attempt"
	done
	tar -czf dump.tar.gz --remove-files series contents.json $before ovn-nb.db mariadb.sql
}

# snapshot copies the databases. The services are stopped.
snapshot() {
	scratch "$MYSQL/staged" "$MYSQL/before" "$MYSQL/replaced"
	cp -aT "$data" "$MYSQL/staged"
	rm -f "$MYSQL/staged/roost-before.json"
	for db in nb sb; do cp "$OVN/$db.db" "$MYSQL/staged/roost-$db.db"; done
	sync -f "$MYSQL"
	mv -T "$MYSQL/staged" "$MYSQL/before"
	sync "$MYSQL"
}

# begin SERIES BOOT records that a migration has started.
begin() { rm -f "$data/roost-before.json" && echo "$1 $2" | write "$data/roost-series"; }

list() { contents >"$data/roost-list" && write "$data/roost-before.json" <"$data/roost-list" && rm "$data/roost-list"; }

commit() { echo "$1" | write "$data/roost-series"; }

# keep ID ends a restore that has nothing to do.
keep() { echo "$1" | write "$data/roost-restored"; }

# load SERIES FILE builds new databases from a dump, beside those that are in use.
load() {
	staged=$MYSQL/staged SOCKET=$(mktemp -d)/socket
	scratch "$staged" "$MYSQL/load" "$MYSQL/replaced"
	mkdir -p "$MYSQL" && mkdir -m 0700 "$MYSQL/load"
	tar -xzf "$2" -C "$MYSQL/load" --no-same-owner series ovn-nb.db mariadb.sql
	[ "$(cat "$MYSQL/load/series")" = "$1" ] || { echo "the dump is not of OpenStack $1" >&2 && exit 1; }
	ovsdb-tool compact "$MYSQL/load/ovn-nb.db"
	set -- "$1" --defaults-file="$CONF" --datadir="$staged"
	mariadb-install-db "$2" "$3" --auth-root-authentication-method=socket --skip-test-db >/dev/null
	mariadbd "$2" "$3" --user=root --socket="$SOCKET" --pid-file="$SOCKET.pid" --secure-file-priv="$MYSQL/load" \
		--max-allowed-packet=1G --debug-no-sync --innodb-flush-log-at-trx-commit=0 & # swap flushes them
	until sql -e 'SELECT 1' >/dev/null 2>&1; do kill -0 $! && sleep 0.2 || exit; done
	sql --binary-mode --max-allowed-packet=1G <"$MYSQL/load/mariadb.sql"
	kill $! && wait $!
	echo "$1" >"$staged/roost-series"
	mv "$MYSQL/load/ovn-nb.db" "$staged/roost-nb.db"
	[ ! -e "$data/roost-before.json" ] || cp "$data/roost-before.json" "$staged"
	rm -rf "$MYSQL/load"
	chown -R mysql:mysql "$staged" && chown mysql:mysql "$MYSQL"
}

# swap DIRECTORY [ID] puts other databases in use, and keeps the last ones. The services are stopped.
swap() {
	[ $# -lt 2 ] || echo "$2" >"$MYSQL/$1/roost-restored"
	rm -rf "$MYSQL/replaced"
	sync -f "$MYSQL"
	if [ -e "$data" ]; then
		mv --exchange -T "$MYSQL/$1" "$data"
		mv -T "$MYSQL/$1" "$MYSQL/replaced"
	else
		mv -T "$MYSQL/$1" "$data"
	fi
	sync "$MYSQL"
}

# finish moves OVN's databases into place after a swap.
finish() {
	[ -d "$IMAGES" ] || install -d -o glance -g glance -m 0750 "$IMAGES"
	mkdir -p "$OVN"
	for db in sb nb; do
		[ ! -e "$data/roost-$db.db" ] || write "$OVN/$db.db" <"$data/roost-$db.db"
	done
	[ -s "$OVN/sb.db" ] || { rm -f "$OVN/sb.db" && ovsdb-tool create "$OVN/sb.db" /usr/share/ovn/ovn-sb.ovsschema; }
	chown -R neutron:neutron "$OVN"
	sync -f "$OVN"
	rm -f "$data/roost-sb.db" "$data/roost-nb.db"
	sync "$data"
}

"$@"
