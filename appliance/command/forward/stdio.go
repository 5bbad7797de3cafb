package forward

import (
	"io"

	"roost/appliance/tunnel"
)

// Stdio returns the standard input and output as a connection. A read of the input cannot be interrupted, so one may
// remain until the process ends.
func Stdio(in io.Reader, out io.Writer) tunnel.Conn {
	r, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return stdio{r, out}
}

type stdio struct {
	*io.PipeReader
	io.Writer
}

// CloseWrite closes the output, so that a program that reads it sees its end.
func (s stdio) CloseWrite() error {
	if file, ok := s.Writer.(io.Closer); ok {
		return file.Close()
	}
	return nil
}
