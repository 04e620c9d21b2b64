package masterdb

import (
	"context"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// FindSandbox returns the sandbox that an ID, the end of an ID, or a name stands for. A name is one of the caller's
// own tenant.
func FindSandbox(ctx context.Context, tx *store.Tx, ref string) (sandbox.Sandbox, error) {
	switch err := sandbox.CheckReference(ref); {
	case err != nil:
		return sandbox.Sandbox{}, err
	case sandbox.CheckID(ref) == nil:
		return sandboxdb.GetSandbox(ctx, tx, sandbox.ID(ref))
	case sandbox.IsIDEnd(ref):
		return sandboxEndingIn(ctx, tx, ref)
	}
	caller := auth.PrincipalOf(ctx)
	s, found, err := sandboxdb.NamedSandbox(ctx, tx, caller.Tenant, ref)
	if err != nil || found {
		return s, err
	}
	remedy := listRemedy
	if strings.Trim(ref, "0123456789abcdef") == "" {
		remedy += "; the end of an ID needs eight digits"
	}
	if caller.IsOperator() {
		remedy += "; a name of another tenant needs --as-tenant"
	}
	return s, &fault.Error{Code: fault.SandboxNotFound, Message: "no live sandbox has the name " + ref, Remedy: remedy}
}

const listRemedy = "`paddock sandbox list --all` also shows those that have ended, which need their whole ID"

func sandboxEndingIn(ctx context.Context, tx *store.Tx, end string) (sandbox.Sandbox, error) {
	list, err := sandboxdb.ListSandboxes(ctx, tx, sandboxdb.Filter{States: LiveStates, IDEnd: end, Limit: 2})
	switch {
	case err != nil:
	case len(list) == 0:
		err = &fault.Error{Code: fault.SandboxNotFound, Message: "no live sandbox has an ID that ends in " + end, Remedy: listRemedy}
	case len(list) > 1:
		err = &fault.Error{Code: fault.InvalidInput, Message: end + " ends several IDs, including " + string(list[0].ID) + " and " + string(list[1].ID), Remedy: "pass more digits, or the whole ID"}
	default:
		return list[0], nil
	}
	return sandbox.Sandbox{}, err
}
