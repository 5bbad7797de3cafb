// Command initrd is the init process of the initial RAM disk in every unified kernel image. It is the first Roost
// program that runs on a machine.
//
// It finds the root image by the dm-verity root hash on the signed command line, on the disk or the installation
// medium that the firmware booted from, or else over HTTP from the site's boot server. It opens the image through
// dm-verity, which verifies every block on read, mounts it read-only with a volatile /etc and the machine's own /var,
// and executes systemd.
//
// Promises: no unsigned input decides which software runs. The only authority is the command line, which the UKI's
// signature covers. Network replies provide download locations, never expected digests. Every failure prints one clear
// line on the console and reboots after a delay; there is no shell.
//
// Rejected: dracut or initramfs-tools with systemd (20 to 60 MB, hundreds of files and shell scripts to audit, and
// unit ordering in two boot stages); downloading the root with systemd's own pull logic (not in Debian 13).
package main
