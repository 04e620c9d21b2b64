package sandboxcmd

import (
	"io"
	"slices"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// tenantColumn returns a function that ends each line of a table. If the rows belong to several
// tenants, it first adds a cell with the given text.
func tenantColumn[T any](w io.Writer, rows []T, tenantOf func(T) string) (endLine func(cell string)) {
	mixed := slices.ContainsFunc(rows, func(row T) bool { return tenantOf(row) != tenantOf(rows[0]) })
	return func(cell string) {
		if mixed {
			cli.Printf(w, "\t%s", cell)
		}
		cli.Printf(w, "\n")
	}
}
