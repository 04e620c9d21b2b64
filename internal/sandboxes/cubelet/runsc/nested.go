package runsc

import (
	"context"
	"strings"
)

// HasNestedNetworks implements runtime.Driver. Other errors are ignored: an older kernel
// does not know the call, and one that does not respond fails the save too.
func (d *Driver) HasNestedNetworks(ctx context.Context, id string) bool {
	err := d.call(ctx, id, "CheckSave", struct{}{}, &struct{}{})
	return err != nil && strings.Contains(err.Error(), "nested networks cannot be saved")
}
