package access

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

func (svc *Service) serveRoute(r *http.Request) (resp roleapi.RouteAnswer, err error) {
	given := r.URL.Query().Get("sandbox_id")
	if err := spec.CheckSandboxID(given); err != nil {
		return resp, err
	}
	route, err := svc.viewRoute(r.Context(), sandbox.ID(given))
	return roleapi.RouteAnswer{Envelope: httpapi.OK(r, ""), Route: &route}, err
}

func (svc *Service) serveKnown(r *http.Request, req roleapi.KnownRequest) (resp roleapi.KnownResponse, err error) {
	for _, id := range req.SandboxIDs {
		if err := spec.CheckSandboxID(id); err != nil {
			return resp, err
		}
	}
	ids, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]string, error) {
		return sandboxdb.Known(r.Context(), tx, req.SandboxIDs)
	})
	return roleapi.KnownResponse{Envelope: httpapi.OK(r, ""), SandboxIDs: ids}, err
}

func (svc *Service) viewRoute(ctx context.Context, id sandbox.ID) (route roleapi.Route, err error) {
	err = svc.DB.ViewShared(store.WillRead(ctx, id), func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, id)
		if err != nil {
			return err
		}
		n, err := spec.DecodeNetwork(s)
		if err != nil {
			return err
		}
		route = roleapi.Route{
			SandboxID: string(s.ID), Status: roleapi.SandboxStatus.WireName(s.State), Reason: s.Reason,
			Generation: int64(s.Lifecycle.Generation), HostID: string(s.HostID), SandboxIP: s.IP,
			// The proxy then delays requests until the sandbox runs.
			AutoResume: s.Lifecycle.AutoResume && s.Loss() != sandbox.LossCrash || s.Moving() || s.WakesOnUse(),
		}
		route.IdlePause = s.Options.IdlePauseMS > 0
		if route.IdlePause && s.State == sandbox.Running {
			route.AutoResume = true
		}
		for _, p := range n.Ports {
			if p != spec.GuestPort || len(n.Ports) == 1 { // An empty list would mean every port.
				route.Ports = append(route.Ports, p)
			}
		}
		route.TokenSHA256 = tokenHash(s.Lifecycle.TrafficToken)
		route.AccessSHA256 = tokenHash(s.Lifecycle.AccessToken)
		route.GuestNeedsKey = s.Lifecycle.AccessToken == "" && !svc.GuestsOpen && !optedOutOfToken(s)
		if o := spec.E2B(s); o != nil {
			route.E2B = true
			route.HTTPSPorts = o.HTTPSPorts
		}
		if n.Config != nil {
			route.MaskHost = n.Config.MaskRequestHost
		}
		f, err := sandboxdb.GetHost(ctx, tx, s.HostID)
		if errors.Is(err, fault.HostUnknown) {
			return nil
		}
		route.HostIP = f.IP
		route.HostPort = f.GRPCPort
		if err != nil || s.State == sandbox.Terminated {
			return err
		}
		identity, err := sandboxdb.GetIdentity(ctx, tx, s.HostID)
		if err == nil && identity.Revoked {
			return fault.New(fault.HostRevoked, "the host of sandbox %s is revoked", s.ID)
		}
		route.HostKeySHA256 = identity.JoinedKey
		return err
	})
	return route, err
}

// tokenHash returns a token's SHA-256 in hex, or "" for no token.
func tokenHash(token string) string {
	if token == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// optedOutOfToken reports whether the sandbox was created with secure: false.
func optedOutOfToken(s sandbox.Sandbox) bool {
	var r client.SandboxCreateRequest
	return json.Unmarshal(s.Request, &r) == nil && r.Secure != nil && !*r.Secure
}

// serveWake resumes a paused sandbox for which a proxy has received traffic.
func (svc *Service) serveWake(r *http.Request, req roleapi.WakeRequest) (resp roleapi.RouteAnswer, err error) {
	if err := spec.CheckSandboxID(req.SandboxID); err != nil {
		return resp, err
	}
	if _, _, err := svc.Lifecycle.Resume(r.Context(),
		client.ResumeRequest{SandboxID: req.SandboxID, Reason: roleapi.ReasonTraffic}); err != nil {
		return resp, err
	}
	route, err := svc.viewRoute(r.Context(), sandbox.ID(req.SandboxID))
	return roleapi.RouteAnswer{Envelope: httpapi.OK(r, ""), Route: &route}, err
}
