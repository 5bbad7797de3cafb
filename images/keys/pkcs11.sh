#!/bin/sh
# A signing command for Roost's key sets that uses pkcs11-tool of OpenSC.
#
# The object of a key has PREFIX-KEY as its label and as its ID. The PIN comes from $ROOST_PKCS11_PIN, or from the file
# $ROOST_PKCS11_PIN_FILE, and never appears in arguments.
set -eu
usage="usage: $0 MODULE TOKEN PREFIX generate|public|sign PK|KEK|db|policy|release"
fail() { echo "$1" >&2; exit 2; }
[ $# -eq 5 ] || fail "$usage"
label=$3-$5 operation=$4 key=$5

[ -z "${ROOST_PKCS11_PIN_FILE-}" ] || ROOST_PKCS11_PIN=$(cat "$ROOST_PKCS11_PIN_FILE")
[ -n "${ROOST_PKCS11_PIN-}" ] || fail "set ROOST_PKCS11_PIN or ROOST_PKCS11_PIN_FILE"
export ROOST_PKCS11_PIN
set -- pkcs11-tool --module "$1" --token-label "$2" --login --pin env:ROOST_PKCS11_PIN \
	--id "$(printf %s "$label" | od -An -v -tx1 | tr -d ' \n')"

case $operation in
generate)
	objects=$("$@" --list-objects --type privkey)
	if echo "$objects" | sed -n 's/^ *label: *//p' | grep -qxF -- "$label"; then
		fail "the token already has the key $label; choose another prefix"
	fi
	type=rsa:2048
	[ "$key" != release ] || type=EC:prime256v1
	exec "$@" --keypairgen --key-type "$type" --usage-sign --label "$label"
	;;
public)
	exec "$@" --read-object --type pubkey
	;;
sign)
	[ "$key" != release ] || exec "$@" --sign --mechanism ECDSA --signature-format openssl
	# RSA-PKCS signs a DigestInfo (RFC 8017, 9.2). pkcs11-tool reads only once, so a pipe could lose a part of it.
	input=$(mktemp)
	{ printf '\060\061\060\015\006\011\140\206\110\001\145\003\004\002\001\005\000\004\040'; cat; } >"$input"
	exec <"$input"
	rm "$input"
	exec "$@" --sign --mechanism RSA-PKCS
	;;
esac
fail "$usage"
