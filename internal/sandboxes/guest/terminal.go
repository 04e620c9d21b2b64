package guest

import (
	"math"
	"os"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/guest/pty"
)

// openTerminal is pty.Open for a size from a request.
func openTerminal(size *envdpb.PTY_Size) (ptmx *os.File, tty int, err error) {
	rows, cols, err := terminalSize(size)
	if err != nil {
		return nil, -1, err
	}
	return pty.Open(rows, cols)
}

// resize is pty.Resize for a size from a request.
func resize(ptmx *os.File, size *envdpb.PTY_Size) error {
	rows, cols, err := terminalSize(size)
	if err != nil {
		return err
	}
	return pty.Resize(ptmx, rows, cols)
}

func terminalSize(size *envdpb.PTY_Size) (rows, cols uint16, err error) {
	if size.GetRows() > math.MaxUint16 || size.GetCols() > math.MaxUint16 {
		return 0, 0, badInput("a terminal of %d rows and %d columns is too large", size.GetRows(), size.GetCols())
	}
	return uint16(size.GetRows()), uint16(size.GetCols()), nil
}
