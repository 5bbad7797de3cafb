package remote

import (
	"bufio"
	"fmt"
)

// MaxLine is the length of the longest line in bytes.
const MaxLine = 4 << 20

// ErrTooLong is the error of [ReadLine] for a line above [MaxLine], the rest of which is still unread.
var ErrTooLong = fmt.Errorf("a line has more than %d MB", MaxLine>>20)

// ReadLine reads one line including its newline. It discards an incomplete last line.
func ReadLine(in *bufio.Reader) (line []byte, err error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case err == bufio.ErrBufferFull && len(line) < MaxLine:
			continue
		case err == bufio.ErrBufferFull:
			return nil, ErrTooLong
		case err != nil:
			return nil, err
		}
		return line, nil
	}
}
