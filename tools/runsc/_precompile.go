// Command precompile prints the statements that register the seccomp filters of the Sentry
// ("boot") or of the gofer ("fsgofer"). gVisor's own build precompiles them; `go build`
// does not, and every start would compile them again. scripts/runsc.sh runs this program.
package main

import (
	"cmp"
	"fmt"
	"log"
	"os"
	"slices"

	"gvisor.dev/gvisor/pkg/seccomp/precompiledseccomp"
	boot "gvisor.dev/gvisor/runsc/boot/filter/config"
	gofer "gvisor.dev/gvisor/runsc/fsgofer/filter/config"
)

func main() {
	compile := map[string]func() ([]precompiledseccomp.Program, error){"boot": boot.PrecompiledPrograms, "fsgofer": gofer.PrecompiledPrograms}
	programs, err := compile[os.Args[1]]()
	if err != nil {
		log.Fatal(err)
	}
	// They come in the order of a map, which would make every build of runsc differ.
	slices.SortFunc(programs, func(a, b precompiledseccomp.Program) int { return cmp.Compare(a.Name, b.Name) })
	for _, p := range programs {
		fmt.Print(p.Registration("\t", "precompiledseccomp", "programs"))
	}
}
