package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"
)

// witness counts rounds until the hostname changes, and then writes what it sees at that moment to path.
func witness(path string) error {
	first, err := os.Hostname()
	name, rounds := first, 0
	for err = errors.Join(err, os.WriteFile(path, nil, 0o644)); err == nil && name == first; rounds++ {
		wait(10 * time.Millisecond)
		name, err = os.Hostname()
	}
	now, random := time.Now().UnixNano(), rand.Text()
	file, fileErr := os.ReadFile("/etc/hostname")
	link, linkErr := net.InterfaceByName("eth0")
	if err := errors.Join(err, fileErr, linkErr); err != nil {
		return err
	}
	addresses, err := link.Addrs()
	return errors.Join(err, os.WriteFile(path, fmt.Appendln(nil, rounds, now, random, name, strings.TrimSpace(string(file)), link.HardwareAddr, addresses), 0o644))
}
