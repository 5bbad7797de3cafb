package local

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	blockSize   = 64 << 10 // bytes; the unit in which changes are tracked
	segmentSize = 64 * blockSize
)

// blocks is a set of blocks, with a bit for each. Its keys are the offsets of segments.
type blocks map[int64]uint64

func (b blocks) add(offset, length int64) {
	for offset, end := offset-offset%blockSize, offset+length; offset < end; offset += blockSize {
		b[offset-offset%segmentSize] |= 1 << (offset % segmentSize / blockSize)
	}
}

// tracker collects the blocks to which a block device has completed writes, from the kernel's tracepoint.
type tracker struct {
	tracefs  int // a mount that no directory shows, and that the daemon's read-only /sys does not affect
	instance string
	free     int // its last close stops the tracing, also if the process is killed
	stop     chan struct{}
	running  sync.WaitGroup

	mu      sync.Mutex
	pipe    int
	pending []byte // an incomplete line
	changed blocks
	err     error
}

func track(device uint64) (_ *tracker, err error) {
	major := unix.Major(device)
	minor := unix.Minor(device)
	t := &tracker{
		instance: fmt.Sprintf("instances/roost-%d-%d", major, minor), free: -1, pipe: -1, changed: blocks{},
		stop: make(chan struct{}), pending: make([]byte, 0, 64<<10),
	}
	t.tracefs, err = mountTracefs()
	if err == nil {
		if err = t.start(major<<20 | minor); err != nil {
			t.close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot track its writes with tracefs; stop its pods for a backup: %v", err)
	}
	t.running.Go(func() { // it keeps the kernel's buffer from overflowing
		for tick := time.Tick(20 * time.Millisecond); ; {
			select {
			case <-tick:
				t.mu.Lock()
				t.drain()
				t.mu.Unlock()
			case <-t.stop:
				return
			}
		}
	})
	return t, nil
}

func mountTracefs() (int, error) {
	config, err := unix.Fsopen("tracefs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, err
	}
	defer unix.Close(config)
	if err := unix.FsconfigCreate(config); err != nil {
		return -1, err
	}
	return unix.Fsmount(config, unix.FSMOUNT_CLOEXEC, 0)
}

// start takes the kernel's own encoding of a device number.
func (t *tracker) start(device uint32) (err error) {
	_ = unix.Unlinkat(t.tracefs, t.instance, unix.AT_REMOVEDIR) // a killed process leaves it
	if err := unix.Mkdirat(t.tracefs, t.instance, 0o700); err != nil {
		return err
	}
	open := func(name string, flags int) (int, error) {
		return unix.Openat(t.tracefs, t.instance+"/"+name, flags|unix.O_CLOEXEC, 0)
	}
	t.free, err = open("free_buffer", unix.O_WRONLY)
	if err != nil {
		return err
	}
	const event = "events/block/block_rq_complete/"
	for _, setting := range [][2]string{
		{"buffer_size_kb", "2048"}, {"options/disable_on_free", "1"}, {"options/context-info", "0"},
		{"options/overwrite", "1"}, // only then does trace_pipe report lost events
		{"options/raw", "0"}, {"options/hex", "0"}, {"options/bin", "0"}, {"tracing_on", "1"},
		{event + "filter", fmt.Sprintf(`dev == %d && nr_sector > 0 && !(rwbs ~ "R*")`, device)},
		{event + "enable", "1"},
	} {
		file, err := open(setting[0], unix.O_WRONLY)
		if err == nil {
			_, err = unix.Write(file, []byte(setting[1]))
			unix.Close(file)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", setting[0], err)
		}
	}
	t.pipe, err = open("trace_pipe", unix.O_RDONLY|unix.O_NONBLOCK)
	return err
}

// take returns the blocks of all writes that have completed since the previous call. It fails if any may be missing.
func (t *tracker) take() (blocks, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.drain()
	changed := t.changed
	t.changed = blocks{}
	return changed, t.err
}

func (t *tracker) drain() {
	for t.err == nil {
		n, err := unix.Read(t.pipe, t.pending[len(t.pending):cap(t.pending)])
		if errors.Is(err, unix.EAGAIN) {
			return
		} else if errors.Is(err, unix.EINTR) {
			continue
		} else if n <= 0 {
			t.err = fmt.Errorf("cannot track its writes: %w", cmp.Or(err, errors.New("the tracing was turned off")))
			return
		}
		text := t.pending[:len(t.pending)+n]
		complete := bytes.LastIndexByte(text, '\n') + 1
		t.err = t.changed.addEvents(text[:complete])
		t.pending = append(text[:0], text[complete:]...)
	}
}

// completion matches an event such as "block_rq_complete: 7,0 WS () 2048 + 8 be,0,4 [0]".
var completion = regexp.MustCompile(`^block_rq_complete: \d+,\d+ \w+ \(\) (\d{1,15}) \+ (\d{1,8}) `)

// addEvents fails at any other line, such as the kernel's report of lost events.
func (b blocks) addEvents(text []byte) error {
	for line := range bytes.Lines(text) {
		match := completion.FindSubmatch(line)
		if match == nil {
			return fmt.Errorf("cannot track its writes, and the next backup tries again: the kernel reports %.100q",
				bytes.TrimSpace(line))
		}
		sector, _ := strconv.ParseInt(string(match[1]), 10, 64) // the pattern limits both
		count, _ := strconv.ParseInt(string(match[2]), 10, 64)
		b.add(sector*512, count*512)
	}
	return nil
}

func (t *tracker) close() {
	close(t.stop)
	t.running.Wait()
	unix.Close(t.pipe)
	unix.Close(t.free)
	_ = unix.Unlinkat(t.tracefs, t.instance, unix.AT_REMOVEDIR) // otherwise the next tracker removes it
	unix.Close(t.tracefs)
}
