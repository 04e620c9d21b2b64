package runsc

import (
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

type discardingSink struct{}

func (discardingSink) List(list io.Reader) error {
	_, err := io.Copy(io.Discard, list)
	return err
}

func (discardingSink) Pages(_ context.Context, _ bool, runs iter.Seq2[runtime.Run, error]) error {
	for _, err := range runs {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestAnInvalidExportIsRefused(t *testing.T) {
	const valid = "\x02ab\x00" + "\x01" + "\x05\x00\x00\x00" + "\x00"
	for name, c := range map[string]struct {
		stream, file string
		want         error
	}{
		"valid":              {valid, "export.go", nil},
		"a device":           {valid, os.DevNull, errExport},
		"cut in the list":    {valid[:2], "export.go", errExport},
		"cut after the list": {valid[:3], "export.go", errExport},
		"cut after a run":    {valid[:9], "export.go", errExport},
		"unknown area":       {"\x00\x02\x00", "export.go", errExport},
		"missing descriptor": {"\x00\x01\x05\x00\x01\x00\x00", "export.go", errExport},
	} {
		conn, remote, err := socketPair()
		file, openErr := os.Open(c.file)
		fd := int(remote.Fd())
		if err := errors.Join(err, openErr, unix.Sendmsg(fd, []byte(c.stream), unix.UnixRights(int(file.Fd())), nil, 0), unix.Shutdown(fd, unix.SHUT_WR)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(receiveExport(t.Context(), conn, discardingSink{}), conn.Close(), remote.Close(), file.Close()); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
