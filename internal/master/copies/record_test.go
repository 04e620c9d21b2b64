package copies

import (
	"encoding/json"
	"strings"
	"testing"
)

// Records in users' stores have these fields, so renaming one would lose its value in a recovery.
func TestStoredRecordFields(t *testing.T) {
	const stored = `{
	"At": "2026-12-30T10:00:00Z", "Autosave": true, "ChunkManifest": "", "GuestVersion": "",
	"Object": {"Kind": "sandbox", "ID": "", "Tenant": "", "Name": ""},
	"Copy": {"name": "", "kind": "", "id": "", "generation": 2, "saved_at": null, "artifact_id": "", "with_memory": true, "needs": {}, "bytes": 1, "volumes": []},
	"Tenant": {"ID": "", "Name": "", "Slug": "", "Grants": {}, "Quota": {}},
	"Sandbox": {"ID": "", "Tenant": "", "TemplateID": "", "HostID": "", "Version": 1, "Resources": {}, "Metadata": {}, "Request": "", "CreatedAt": null,
		"Lifecycle": {"Generation": 2, "Timeout": 1, "OnTimeout": "", "AutoResume": true, "Driver": "", "Snapshot": "", "Network": "", "Revision": 1,
			"AccessToken": "", "TrafficToken": ""}},
	"Snapshot": {"ID": "", "Tenant": "", "Name": "", "SandboxID": "", "TemplateID": "", "ArtifactID": "", "HostID": "", "Driver": "", "WithMemory": true,
		"Bytes": 1, "Request": "", "ExpiresAt": null, "CreatedAt": null},
	"Volume": {"Tenant": "", "Name": "", "ID": "", "HostID": "", "Bytes": 1, "Holder": "", "CreatedAt": null},
	"Template": {"ID": "", "Tenant": "", "Shared": true, "OnDemand": true, "Alias": "", "InstanceType": "", "JobID": "", "ImageRef": "", "Digest": "", "Request": ""},
	"Artifact": {"ID": "", "ContentKey": "", "ImageRef": "", "Digest": "", "SHA256": "", "SizeBytes": 1, "Backend": "", "Location": "", "Token": ""}
}`
	decoder := json.NewDecoder(strings.NewReader(stored))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(new(Record)); err != nil {
		t.Fatal(err)
	}
}
