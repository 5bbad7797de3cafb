package control

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
)

func TestDelegateAloneNeedsConfirmation(t *testing.T) {
	const text = "This controller is the only one now.\n"
	for _, confirms := range []bool{true, false} {
		socket := filepath.Join(t.TempDir(), "s")
		listener, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		go func() {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
			if confirms {
				confirmAlone(conn)
			}
		}()
		var out strings.Builder
		err = delegateAlone(t.Context(), socket, strings.NewReader(text), &out)
		if (err == nil) != confirms || out.String() != text {
			t.Errorf("confirmed %v: got the output %q and the error %v", confirms, out.String(), err)
		}
	}
}
