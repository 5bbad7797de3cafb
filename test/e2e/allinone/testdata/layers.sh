#!/bin/sh
# Writes the layers of the example chart's images into the directory $1, because tests cannot reach a public registry.
# $2 is the program of Miniflux, and $3 has the packages of PostgreSQL that this computer does not have.
set -eu
umask 022
out=$1 miniflux=$2 unpacked=$3
mkdir -p "$out/miniflux/usr/bin" "$out/postgres"
cp "$miniflux" "$out/miniflux/usr/bin/miniflux"
cd "$out/postgres"
mkdir -p etc usr/bin usr/lib usr/lib64 usr/share var/lib/postgresql/data run/postgresql tmp
ln -s usr/bin usr/lib usr/lib64 .
ln -s ../run var/run
chmod 1777 tmp run/postgresql

server=$(find "$unpacked/usr/lib/postgresql" /usr/lib/postgresql -name initdb 2>/dev/null | head -n 1)
version=$(basename "${server%/bin/initdb}")
for root in "" "$unpacked"; do
	for path in usr/share/zoneinfo usr/share/postgresql "usr/lib/postgresql/$version/bin/postgres" \
		"usr/lib/postgresql/$version/bin/initdb" "usr/lib/postgresql/$version/bin/pg_isready" \
		"usr/lib/postgresql/$version/lib/plpgsql.so" "usr/lib/postgresql/$version/lib/dict_snowball.so" \
		"usr/lib/postgresql/$version/lib/hstore.so"; do
		if [ -e "$root/$path" ]; then
			mkdir -p "${path%/*}"
			cp -aT "$root/$path" "$path"
		fi
	done
done
ln -s "../lib/postgresql/$version/bin/pg_isready" usr/bin
for program in sh install setpriv; do
	cp -L "$(command -v $program)" usr/bin
done
libraries=$unpacked/usr/lib/x86_64-linux-gnu
LD_LIBRARY_PATH=$libraries ldd usr/bin/* usr/lib/postgresql/*/bin/* | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u |
	xargs cp -L -t usr/lib
cp -L /lib64/ld-linux-x86-64.so.2 usr/lib64
printf '%s\n' root:x:0:0::/:/bin/sh postgres:x:999:999::/var/lib/postgresql:/bin/sh >etc/passwd
echo 'postgres:x:999:' >etc/group

# Like the official image, it starts as root, and creates the database only in an empty volume.
cat >entrypoint <<END
#!/bin/sh -e
install -d -o 999 -g 999 -m 700 "\$PGDATA"
as='setpriv --reuid 999 --regid 999 --clear-groups /usr/lib/postgresql/$version/bin'
if [ ! -e "\$PGDATA/PG_VERSION" ]; then
	echo "\$POSTGRES_PASSWORD" >/tmp/password
	\$as/initdb --no-locale --encoding UTF8 --auth scram-sha-256 --pwfile /tmp/password
	echo 'host all all all scram-sha-256' >>"\$PGDATA/pg_hba.conf"
fi
exec \$as/postgres -c listen_addresses='*'
END
chmod +x entrypoint
cd ..
for layer in miniflux postgres; do
	tar --numeric-owner --owner 0 --group 0 -C $layer -c . | gzip -1 >$layer.tar.gz
done
