package quorum

import (
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is seccomp_notif of the kernel, and verdict is seccomp_notif_resp.
type (
	notification struct {
		id         uint64
		pid, flags uint32
		call       [64]byte
	}
	verdict struct {
		id    uint64
		value int64
		err   int32
		flags uint32
	}
)

// delayFlushes has each flush of a file to the disk, by any thread of this process, wait for as long as delay says at
// that moment. So a disk in memory is as slow as the test wants.
func delayFlushes(delay *atomic.Int64) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 1},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	calls, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_TSYNC|unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH,
		uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("cannot delay flushes: %w", errno)
	}
	go func() {
		for {
			var n notification
			_, _, errno := unix.Syscall(unix.SYS_IOCTL, calls, unix.SECCOMP_IOCTL_NOTIF_RECV,
				uintptr(unsafe.Pointer(&n)))
			if errno == unix.EINTR || errno == unix.ENOENT { // the call was given up
				continue
			}
			if errno != 0 {
				panic(fmt.Sprint("cannot delay flushes: ", errno))
			}
			time.AfterFunc(time.Duration(delay.Load()), func() {
				// when it was given up meanwhile, nobody waits
				v := verdict{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
				_, _, _ = unix.Syscall(unix.SYS_IOCTL, calls, unix.SECCOMP_IOCTL_NOTIF_SEND,
					uintptr(unsafe.Pointer(&v)))
			})
		}
	}()
	return nil
}
