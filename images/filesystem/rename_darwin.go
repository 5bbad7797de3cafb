package filesystem

import "golang.org/x/sys/unix"

const errNoExclusive = unix.ENOTSUP

func renameExclusive(from, to string) error { return unix.RenamexNp(from, to, unix.RENAME_EXCL) }
