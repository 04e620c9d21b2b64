package runtime

import (
	"context"
	"errors"
	"os"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// gpuUser is the part of a Driver that concerns NVIDIA's cards.
type gpuUser interface {
	// CheckGPUDriver returns why sandboxes cannot use cards under this version of NVIDIA's driver.
	CheckGPUDriver(ctx context.Context, version string) error
	// HoldsGPU reports whether a process of a sandbox has a card's device open or mapped. A checkpoint would
	// then end the sandbox. Only a driver that saves memory needs to know.
	HoldsGPU(ctx context.Context, id string) (bool, error)
}

// CheckGPUDriver fails.
func (Defaults) CheckGPUDriver(context.Context, string) error {
	return errors.New("the driver cannot give a sandbox a GPU")
}

// HoldsGPU is false.
func (Defaults) HoldsGPU(context.Context, string) (bool, error) { return false, nil }

// GPU is what a sandbox needs to use its cards. It is zero for a sandbox without any.
type GPU struct {
	Driver  string // the version of NVIDIA's driver
	Devices []Device
}

// Device is a character device of the host, which has the same path in the sandbox.
type Device struct {
	Path string
	// OnHost is the device number that the host's node has now. Declared is the one in NVIDIA's specification, which may
	// be from an earlier boot and so must not grant access to anything.
	OnHost, Declared uint64
}

// Node returns the entry of an OCI runtime configuration that creates d with a device number, for every user.
func (d Device) Node(number uint64) specs.LinuxDevice {
	return specs.LinuxDevice{
		Path: d.Path, Type: "c", Major: int64(unix.Major(number)), Minor: int64(unix.Minor(number)), FileMode: new(os.FileMode(0o666)),
	}
}
