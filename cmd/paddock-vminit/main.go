// Command paddock-vminit is the init process of the microvm driver's virtual
// machines. The driver packs it into their initramfs; it refuses to run elsewhere.
package main

import (
	"fmt"
	"os"

	"github.com/paddock-dev/paddock/internal/cubelet/microvm/vminit"
)

func main() {
	if err := vminit.Main(os.Args); err != nil {
		fmt.Fprintln(os.Stderr, "paddock-vminit:", err)
		os.Exit(1)
	}
}
