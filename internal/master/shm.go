package master

import (
	"fmt"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandbox"
)

const (
	defaultShm = 64 << 20 // what hosts use when a create names no size
	minShm     = 4 << 10  // one page; a tmpfs of size 0 would be unlimited
)

// shmSize returns the size of /dev/shm: the request's, else the template's, else 0.
// The request wins because /dev/shm only divides memory that the sandbox already has.
func shmSize(t *cubeapi.ContainerOverride, asked []cubeapi.Container) (int64, error) {
	var text string
	if t != nil && t.Resources != nil {
		text = t.Resources.Shm
	}
	for _, c := range asked {
		if c.Resources != nil && c.Resources.Shm != "" {
			text = c.Resources.Shm
		}
	}
	if text == "" {
		return 0, nil
	}
	n, err := sandbox.Bytes(text, "Mi")
	if err != nil {
		return 0, fmt.Errorf("containers[0].resources.shm: %w", err)
	}
	if n < minShm || n > maxMem {
		return 0, fault.New(fault.InvalidInput, "containers[0].resources.shm %.64q: must be 4Ki to 1Pi", text)
	}
	return n, nil
}
