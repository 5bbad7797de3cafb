// Package debtest builds small Debian packages, signed release files and entire archives for tests, in memory and
// without dpkg or gpg. The output is valid: dpkg-deb reads the packages and gpgv accepts the signatures.
package debtest
