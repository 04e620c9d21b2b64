package tenants

// access is who may call a route. It decides what each key must get; see expect.
type access int

const (
	public    access = iota + 1 // needs no key
	tokenOnly                   // takes a token of another kind, and no API key
	bodyOnly                    // takes its credentials from the body, and rejects an empty one whatever the key
	operator                    // operator keys only
	anyKey                      // every valid key, about its own tenant
	ownKey                      // every valid key, about itself
	list                        // reads the objects of the caller's tenant
	read                        // reads the object that the request names
	write                       // changes or enters the object that the request names
	writeOwn                    // writes in the caller's tenant, whatever the request names
)

// probe is a valid call of a route. Words in capitals stand for the objects of the first tenant.
type probe struct {
	access access
	input  string // a query if it starts with "?", or else the body
}

const (
	sandboxQuery = "?sandbox_id=SANDBOX"
	sandboxBody  = `{"sandbox_id":"SANDBOX"}`
	templateBody = `{"template_id":"TEMPLATE"}`
	versionBody  = `{"version":1}`
	sessionBody  = `{"version":1,"sessionId":"00000000-0000-4000-8000-000000000000"}`
	projectBody  = `{"name":"p","repositoryUrl":"https://git.invalid/p.git","defaultBranch":"main"}`
	issueRunBody = `{"executorType":"agent","executorId":"a/b","input":{"projectId":"PROJECT","prompt":"p"}}`
)

var masterRoutes = map[string]probe{
	"GET /metrics":       {public, ""},
	"GET /notify/health": {public, ""},
	"GET /ready":         {public, ""},
	"GET /openapi.yaml":  {public, ""},

	"GET /cube/events":                           {list, ""},
	"GET /cube/webhooks":                         {list, ""},
	"POST /cube/webhooks":                        {writeOwn, `{"url":"http://localhost:1","enabled":false}`},
	"GET /cube/webhooks/{webhook_id}":            {read, ""},
	"POST /cube/webhooks/{webhook_id}":           {write, "{}"},
	"DELETE /cube/webhooks/{webhook_id}":         {write, ""},
	"GET /cube/webhooks/{webhook_id}/deliveries": {read, ""},
	"GET /cube/webhooks/{webhook_id}/stats":      {read, ""},
	"POST /cube/webhooks/{webhook_id}/redeliver": {write, `{"sequence":1}`},
	"POST /cube/webhooks/{webhook_id}/test":      {write, ""},

	"GET /cube/route":                                     {tokenOnly, sandboxQuery},
	"GET /cube/route/events":                              {tokenOnly, ""},
	"POST /cube/route/known":                              {tokenOnly, "{}"},
	"POST /cube/route/wake":                               {tokenOnly, sandboxBody},
	"POST /cube/sandbox/activity":                         {tokenOnly, "{}"},
	"POST /internal/template/jobs/{job_id}/sandbox":       {tokenOnly, "{}"},
	"PUT /internal/template/jobs/{job_id}/sandbox":        {tokenOnly, sandboxBody},
	"DELETE /internal/template/jobs/{job_id}/sandbox":     {tokenOnly, sandboxBody},
	"POST /internal/template/jobs/{job_id}/sandbox/guest": {tokenOnly, "?sandbox_id=SANDBOX"},
	"GET /internal/template/jobs/{job_id}/sandbox/guest":  {tokenOnly, "?sandbox_id=SANDBOX"},
	"GET /cube/snapshot/root":                             {tokenOnly, "?snapshot_id=SNAPSHOT"},
	"GET /cube/template/artifact/download":                {tokenOnly, "?artifact_id=ARTIFACT"},
	"GET /cube/template/artifact/manifest":                {tokenOnly, "?artifact_id=ARTIFACT"},
	"POST /internal/meta/processes":                       {tokenOnly, "{}"},
	"POST /internal/meta/nodes/register":                  {tokenOnly, "{}"},
	"POST /internal/meta/nodes/{node_id}/status":          {tokenOnly, "{}"},
	"GET /internal/meta/nodes/{node_id}/use":              {tokenOnly, ""},
	"POST /internal/template/jobs/{job_id}/status":        {tokenOnly, "{}"},

	"POST /internal/meta/host-certificates": {bodyOnly, "{}"},

	"POST /internal/meta/join-tokens":                       {operator, "{}"},
	"PUT /internal/meta/nodes/{node_id}/revocation":         {operator, ""},
	"DELETE /internal/meta/nodes/{node_id}/revocation":      {operator, ""},
	"GET /internal/meta/nodes":                              {operator, ""},
	"GET /internal/meta/nodes/{node_id}":                    {operator, ""},
	"DELETE /internal/meta/nodes/{node_id}":                 {operator, ""},
	"GET /cube/installation":                                {operator, ""},
	"POST /cube/installation/finalize":                      {operator, ""},
	"POST /cube/installation/processes":                     {operator, ""},
	"GET /cube/installation/runtimes":                       {operator, ""},
	"POST /cube/installation/runtimes/{version}/retire":     {operator, "{}"},
	"POST /cube/installation/recover":                       {operator, ""},
	"GET /internal/meta/nodes/{node_id}/quarantine":         {operator, ""},
	"POST /internal/meta/nodes/{node_id}/quarantine/{id}":   {operator, ""},
	"DELETE /internal/meta/nodes/{node_id}/quarantine/{id}": {operator, ""},
	"GET /internal/meta/nodes/{node_id}/drain":              {operator, ""},
	"PUT /internal/meta/nodes/{node_id}/drain":              {operator, ""},
	"PUT /internal/meta/nodes/{node_id}/isolation":          {operator, ""},
	"DELETE /internal/meta/nodes/{node_id}/isolation":       {operator, ""},
	"PUT /internal/meta/nodes/{node_id}/labels":             {operator, "{}"},
	"PUT /internal/meta/nodes/{node_id}/quota":              {operator, "{}"},
	"GET /internal/scheduler/config":                        {operator, ""},
	"PUT /internal/sandbox/preload":                         {operator, sandboxQuery},
	"POST /internal/fake_create":                            {operator, templateBody},
	"POST /cube/schedule":                                   {operator, templateBody},
	"GET /cube/schedule/fleet":                              {operator, ""},
	"GET /cube/schedule/trace":                              {operator, ""},
	"GET /cube/template/compat":                             {operator, ""},
	"POST /cube/template/compat":                            {operator, `{"action":"rescan"}`},
	"POST /cube/verify":                                     {operator, ""},
	"POST /cube/template/gc":                                {operator, "{}"},
	"GET /cube/template/migrate":                            {operator, "?job_id=JOB"},
	"POST /cube/template/migrate":                           {operator, templateBody},
	"PUT /cube/template/{template_id}/share":                {operator, `{"shared":true}`},
	"POST /cube/tenant":                                     {operator, `{"name":"mine"}`},
	"POST /cube/tenant/update":                              {operator, `{"name":"first","grants":{"hosts":true}}`},
	"DELETE /cube/tenant":                                   {operator, `{"name":"first"}`},
	"GET /cube/tenants":                                     {operator, ""},
	"POST /cube/key":                                        {operator, `{"role":"operator"}`},
	"GET /cube/keys":                                        {operator, ""},
	"POST /cube/key/revoke":                                 {operator, `{"id":"key-000000000000"}`},

	"GET /cube/tenant":      {anyKey, "?name=first"},
	"GET /cube/sso":         {public, ""},
	"POST /cube/sso/start":  {bodyOnly, "{}"},
	"POST /cube/sso/finish": {bodyOnly, `{"verifier":"none"}`},

	"GET /cube/whoami": {ownKey, ""},
	"GET /cube/stats":  {list, ""},
	"GET /cube/lookup": {list, "?q=SANDBOX"},
	"GET /cube/audit":  {list, ""},
	"GET /cube/usage":  {anyKey, "?tenant=first"},

	"GET /cube/template":                         {list, ""},
	"GET /cube/rootfs-artifact":                  {read, "?artifact_id=ARTIFACT"},
	"GET /cube/template/from-image":              {read, "?job_id=JOB"},
	"GET /cube/template/build/{build_id}/status": {read, ""},
	"GET /cube/template/jobs/{job_id}/logs":      {read, ""},
	"GET /cube/template/{template_id}/receipt":   {read, ""},
	"POST /cube/template/build":                  {writeOwn, `{"build":{"dockerfile":"FROM 127.0.0.1:1/none:1"},"alias":"ALIAS"}`},
	"POST /cube/template/from-image":             {writeOwn, `{"source_image_ref":"127.0.0.1:1/none:1","alias":"ALIAS"}`},
	"POST /cube/template":                        {write, `{"containers":[{"image":{"image":"ARTIFACT"}}]}`},
	"POST /cube/template/pull":                   {writeOwn, `{"image":"/refused/before/any/lookup"}`},
	"GET /cube/template/pull":                    {writeOwn, "?image=127.0.0.1:1/none:1"},
	"POST /cube/template/redo":                   {write, templateBody},
	"POST /cube/template/jobs/{job_id}/cancel":   {write, ""},
	"PUT /cube/template/{template_id}/alias":     {write, `{"alias":"taken"}`},
	"DELETE /cube/template":                      {write, `{"template_id":"TEMPLATE","force":true}`},

	"GET /cube/template/tags":    {list, "?name=ALIAS"},
	"PUT /cube/template/tags":    {write, `{"name":"ALIAS","tags":["v1"],"template_id":"TEMPLATE"}`},
	"DELETE /cube/template/tags": {writeOwn, `{"name":"ALIAS","tags":["v1"]}`},

	"GET /cube/template/{template_id}/export": {write, ""},
	"GET /cube/endpoints":                     {list, ""},
	"GET /cube/uploads":                       {list, ""},
	"DELETE /cube/uploads":                    {writeOwn, ""},
	"GET /cube/uploads/{ref}":                 {write, ""},
	"PUT /cube/uploads/{ref}":                 {writeOwn, "other content"}, // must not give the other tenant that upload

	"GET /cube/sandbox/queue":          {list, ""},
	"GET /cube/sandbox/list":           {list, "?all=true"},
	"GET /cube/sandbox/metrics":        {list, ""},
	"GET /cube/sandbox/info":           {read, sandboxQuery + "&tokens=true"},
	"GET /cube/sandbox/find":           {read, "?ref=SANDBOX"},
	"GET /cube/sandbox/decisions":      {read, sandboxQuery},
	"GET /cube/sandbox/logs":           {read, sandboxQuery},
	"POST /cube/sandbox":               {write, templateBody},
	"POST /cube/sandbox/batch":         {write, `{"count":1,"template_id":"TEMPLATE"}`},
	"POST /cube/sandbox/preview":       {write, templateBody},
	"POST /cube/sandbox/revoke":        {writeOwn, `{"create_request_id":"request-of-first"}`},
	"DELETE /cube/sandbox":             {write, sandboxBody},
	"POST /cube/sandbox/exec":          {write, `{"sandbox_id":"SANDBOX","command":["true"]}`},
	"POST /cube/sandbox/exec/signal":   {write, `{"sandbox_id":"SANDBOX","pid":9,"signal":15}`},
	"POST /cube/sandbox/exec/resize":   {write, `{"sandbox_id":"SANDBOX","pid":9,"terminal":{"columns":80,"rows":24}}`},
	"GET /cube/sandbox/directory":      {write, sandboxQuery + "&path=/etc"},
	"GET /cube/sandbox/files":          {write, sandboxQuery + "&path=/etc/passwd"},
	"PUT /cube/sandbox/files":          {write, sandboxQuery + "&path=/file"},
	"DELETE /cube/sandbox/files":       {write, sandboxQuery + "&path=/file"},
	"GET /cube/sandbox/files/info":     {write, sandboxQuery + "&path=/etc/passwd"},
	"PUT /cube/sandbox/directory":      {write, sandboxQuery + "&path=/directory"},
	"GET /cube/sandbox/paths":          {write, sandboxQuery},
	"GET /cube/sandbox/commands":       {write, sandboxQuery},
	"GET /cube/sandbox/exec/watch":     {write, sandboxQuery + "&pid=9"},
	"GET /cube/sandbox/exec":           {write, sandboxQuery},
	"GET /cube/sandbox/forward":        {write, sandboxQuery + "&port=49983"},
	"POST /cube/sandbox/forward":       {write, sandboxQuery + "&port=49983"},
	"POST /cube/sandbox/pause":         {write, sandboxBody},
	"POST /cube/sandbox/resume":        {write, sandboxBody},
	"POST /cube/sandbox/refresh":       {write, sandboxBody},
	"POST /cube/sandbox/timeout":       {write, `{"sandbox_id":"SANDBOX","timeout":1}`},
	"POST /cube/sandbox/rotate-tokens": {write, `{"sandbox_id":"SANDBOX"}`},
	"POST /cube/sandbox/update":        {write, `{"sandbox_id":"SANDBOX","labels":{"a":"b"}}`},
	"POST /cube/sandbox/resize":        {write, `{"sandbox_id":"SANDBOX","mem":"192Mi"}`},
	"POST /cube/sandbox/clone":         {write, sandboxBody},
	"POST /cube/sandbox/commit":        {write, sandboxBody},
	"POST /cube/sandbox/snapshot":      {write, sandboxBody},
	"POST /cube/sandbox/rollback":      {write, `{"sandbox_id":"SANDBOX","snapshot_id":"SNAPSHOT"}`},

	"GET /cube/snapshots":   {list, ""},
	"GET /cube/snapshot":    {read, "?snapshot_id=SNAPSHOT"},
	"DELETE /cube/snapshot": {write, `{"snapshot_id":"SNAPSHOT"}`},

	"GET /internal/meta/encryption-key":         {operator, ""},
	"POST /internal/meta/encryption-key/rotate": {operator, ""},
	"POST /internal/meta/encryption-key/reset":  {operator, ""},

	"GET /cube/secrets":           {list, ""},
	"GET /cube/secret":            {read, "?name=SECRET"},
	"POST /cube/secret":           {write, `{"name":"SECRET","value":"v","exists":true}`},
	"DELETE /cube/secret":         {write, `{"name":"SECRET"}`},
	"GET /cube/egress":            {list, ""},
	"GET /cube/sandbox/egress":    {read, sandboxQuery},
	"GET /cube/sandbox/incidents": {read, sandboxQuery},

	"GET /cube/volumes":   {list, ""},
	"GET /cube/volume":    {read, "?name=VOLUME"},
	"POST /cube/volume":   {writeOwn, `{"name":"another","size_bytes":16777216}`},
	"DELETE /cube/volume": {write, `{"name":"VOLUME"}`},

	"POST /cube/snapshot/persist": {write, `{"snapshot_id":"SNAPSHOT"}`},
	"POST /cube/volume/merge":     {write, `{"from":"VOLUME","into":"other","task":"default"}`},
	"POST /cube/volume/persist":   {write, `{"name":"VOLUME"}`},
	"POST /cube/volume/restore":   {write, `{"name":"VOLUME"}`},
}

var centerRoutes = map[string]probe{
	"GET /health":                          {public, ""},
	"GET /metrics":                         {public, ""},
	"GET /openapi.yaml":                    {public, ""},
	"POST /tc/api/v1/build":                {tokenOnly, "{}"},
	"POST /tc/api/v1/artifact/delete":      {tokenOnly, `{"artifact_id":"ARTIFACT"}`},
	"POST /tc/api/v1/artifact/migrate":     {tokenOnly, `{"artifact_id":"ARTIFACT"}`},
	"POST /tc/api/v1/artifact/upload":      {tokenOnly, ""},
	"GET /tc/api/v1/export":                {tokenOnly, "?template_id=TEMPLATE"},
	"GET /tc/api/v1/upload/limits":         {tokenOnly, ""},
	"POST /tc/api/v1/upload/prune":         {tokenOnly, ""},
	"GET /tc/api/v1/upload":                {tokenOnly, "?ref=UPLOAD"},
	"PUT /tc/api/v1/upload":                {tokenOnly, "?ref=UPLOAD"},
	"GET /tc/api/v1/artifact/stat":         {tokenOnly, "?artifact_id=ARTIFACT"},
	"POST /tc/api/v1/image/resolve":        {tokenOnly, ""},
	"GET /tc/api/v1/artifact/receipt":      {tokenOnly, "?artifact_id=ARTIFACT"},
	"GET /cube/template/artifact/download": {tokenOnly, "?artifact_id=ARTIFACT"},
	"GET /cube/template/artifact/manifest": {tokenOnly, "?artifact_id=ARTIFACT"},
	"GET /cube/template/compat":            {tokenOnly, ""},
	"POST /cube/template/compat":           {tokenOnly, `{"action":"rescan"}`},
}

var e2bRoutes = map[string]probe{
	"GET /sandboxes":                  {list, ""},
	"GET /v2/sandboxes":               {list, ""},
	"GET /sandboxes/metrics":          {read, "?sandbox_ids=SANDBOX"},
	"GET /sandboxes/{id}":             {read, ""},
	"GET /sandboxes/{id}/metrics":     {read, ""},
	"GET /sandboxes/{id}/logs":        {read, ""},
	"GET /v2/sandboxes/{id}/logs":     {read, ""},
	"POST /sandboxes":                 {write, `{"templateID":"TEMPLATE"}`},
	"POST /v2/sandboxes":              {write, `{"templateID":"SNAPSHOT"}`},
	"DELETE /sandboxes/{id}":          {write, ""},
	"POST /sandboxes/{id}/connect":    {write, `{"timeout":1}`},
	"POST /v2/sandboxes/{id}/connect": {write, "{}"},
	"POST /sandboxes/{id}/resume":     {write, "{}"},
	"POST /sandboxes/{id}/pause":      {write, "{}"},
	"POST /sandboxes/{id}/timeout":    {write, `{"timeout":1}`},
	"POST /sandboxes/{id}/refreshes":  {write, "{}"},
	"POST /sandboxes/{id}/fork":       {write, "{}"},
	"PUT /sandboxes/{id}/network":     {write, "{}"},
	"POST /sandboxes/{id}/snapshots":  {write, "{}"},
	"GET /snapshots":                  {list, ""},

	"PUT /sandboxes/{id}/paused-retention": {write, "{}"},

	"GET /templates":                {list, ""},
	"GET /v2/templates":             {list, ""},
	"GET /templates/{name}":         {read, ""},
	"GET /v2/templates/{name}":      {read, ""},
	"GET /templates/aliases/{name}": {read, ""},
	"DELETE /templates/{name}":      {write, ""},

	"POST /v3/templates":                          {writeOwn, `{"name":"ALIAS"}`},
	"GET /templates/{name}/files/{hash}":          {writeOwn, ""},
	"PUT /templates/{name}/files/{hash}":          {tokenOnly, "content"},
	"POST /v2/templates/{name}/builds/{build}":    {writeOwn, `{"fromTemplate":"TEMPLATE"}`},
	"GET /templates/{name}/builds/{build}/status": {read, ""},
	"GET /templates/{name}/builds/{build}/logs":   {read, ""},
	"GET /templates/{name}/{part}":                {read, ""},
	"GET /templates/{name}/tags/count":            {read, ""},
	"GET /templates/{name}/tags/exists":           {read, "?tag=v1"},
	"POST /templates/tags":                        {writeOwn, `{"target":"ALIAS","tags":["v1"]}`},
	"DELETE /templates/tags":                      {writeOwn, `{"name":"ALIAS","tags":["v1"]}`},

	"GET /events/sandboxes":                     {list, ""},
	"GET /events/sandboxes/{sandbox}":           {list, ""},
	"POST /events/webhooks":                     {writeOwn, `{"url":"http://localhost:1","events":["sandbox.lifecycle.killed"],"signatureSecret":"s","enabled":false}`},
	"GET /events/webhooks":                      {list, ""},
	"GET /events/webhooks/{webhook}":            {read, ""},
	"PATCH /events/webhooks/{webhook}":          {write, "{}"},
	"DELETE /events/webhooks/{webhook}":         {write, ""},
	"GET /events/webhooks/{webhook}/deliveries": {read, ""},
	"GET /events/webhooks/{webhook}/stats":      {read, ""},

	"GET /secrets":           {list, ""},
	"POST /secrets":          {writeOwn, `{"name":"through-e2b","value":"v"}`},
	"GET /secrets/{name}":    {read, ""},
	"POST /secrets/{name}":   {write, `{"value":"v"}`},
	"DELETE /secrets/{name}": {write, ""},

	"GET /volumes":                    {list, ""},
	"GET /volumes/{id}":               {read, ""},
	"POST /volumes":                   {writeOwn, `{"name":"through-e2b"}`},
	"DELETE /volumes/{id}":            {write, ""},
	"GET /volumecontent/{id}/dir":     {tokenOnly, "?path=/"},
	"POST /volumecontent/{id}/dir":    {tokenOnly, "?path=/a"},
	"GET /volumecontent/{id}/path":    {tokenOnly, "?path=/a"},
	"PATCH /volumecontent/{id}/path":  {tokenOnly, "?path=/a"},
	"DELETE /volumecontent/{id}/path": {tokenOnly, "?path=/a"},
	"GET /volumecontent/{id}/file":    {tokenOnly, "?path=/a"},
	"PUT /volumecontent/{id}/file":    {tokenOnly, "?path=/a"},

	"POST /sandboxes/{id}/rollback": {write, `{"snapshotID":"SNAPSHOT"}`},
	"POST /templates":               {writeOwn, `{"image":"not an image"}`},
	"POST /templates/{name}":        {write, "{}"},
	"PUT /templates/{name}/alias":   {write, `{"alias":"taken"}`},
}

// In workspaceRoutes, ~ stands for workspacePrefix.
const workspacePrefix = "/api/v1/tenants/{tenant}"

var workspaceRoutes = map[string]probe{
	"POST /api/v1/tenants": {writeOwn, `{"name":"first","slug":"first"}`},
	"GET /api/v1/verify":   {operator, ""},
	"GET ~":                {list, ""},
	"GET ~/members":        {list, ""},
	"PUT ~/members/{user}": {writeOwn, `{"role":"admin"}`},
	"POST ~/clones":        {writeOwn, "{}"},

	"GET ~/spaces/{space}/plugins/catalog":  {list, ""},
	"POST ~/spaces/{space}/plugins/catalog": {writeOwn, "{}"},
	"GET ~/spaces/{space}/plugins":          {list, ""},
	"POST ~/spaces/{space}/plugins":         {writeOwn, "{}"},
	"DELETE ~/spaces/{space}/plugins":       {writeOwn, "{}"},

	"GET ~/projects":                       {list, ""},
	"GET ~/spaces/{space}/projects":        {list, ""},
	"POST ~/projects":                      {writeOwn, projectBody},
	"POST ~/spaces/{space}/projects":       {writeOwn, projectBody},
	"GET ~/projects/{project}":             {read, ""},
	"DELETE ~/projects/{project}":          {write, versionBody},
	"GET ~/projects/{project}/operations":  {read, ""},
	"GET ~/projects/{project}/workspaces":  {read, ""},
	"POST ~/projects/{project}/workspaces": {write, `{"title":"t"}`},
	"GET ~/operations/{operation}":         {read, ""},
	"POST ~/operations/{operation}/retry":  {write, versionBody},

	"GET ~/workspaces/{workspace}":                      {read, ""},
	"DELETE ~/workspaces/{workspace}":                   {write, sessionBody},
	"POST ~/workspaces/{workspace}/start":               {write, sessionBody},
	"POST ~/workspaces/{workspace}/stop":                {write, sessionBody},
	"POST ~/workspaces/{workspace}/restart":             {write, sessionBody},
	"POST ~/workspaces/{workspace}/administrative-stop": {write, versionBody},
	"POST ~/workspaces/{workspace}/force-stop":          {write, `{"version":1,"reason":"r","impactConfirmed":true}`},
	"GET ~/workspaces/{workspace}/force-stop":           {read, ""},
	"GET ~/workspaces/{workspace}/control":              {read, ""},
	"POST ~/workspaces/{workspace}/control/acquire":     {write, versionBody},
	"POST ~/workspaces/{workspace}/control/renew":       {write, sessionBody},
	"POST ~/workspaces/{workspace}/control/release":     {write, sessionBody},

	"GET ~/models":                {list, ""},
	"GET ~/models/{name}":         {read, ""},
	"PUT ~/models/{name}":         {writeOwn, "{}"},
	"DELETE ~/models/{name}":      {write, ""},
	"GET ~/credentials":           {list, ""},
	"PUT ~/credentials/{name}":    {writeOwn, "{}"},
	"DELETE ~/credentials/{name}": {write, ""},
	"GET ~/agents":                {list, ""},
	"PUT ~/agents/{name}":         {writeOwn, "{}"},
	"DELETE ~/agents/{name}":      {write, ""},
	"PUT ~/uploads/{sha256}":      {writeOwn, "content"},
	"HEAD ~/uploads/{sha256}":     {write, ""},
	"GET ~/uploads/{sha256}":      {write, ""},

	"POST ~/models/{name}/rules":       {write, `{"drop":["a"]}`},
	"POST ~/models/{name}/test":        {write, ""},
	"POST ~/run-drafts":                {writeOwn, "{}"},
	"GET ~/repositories/{key}/uploads": {writeOwn, ""},

	"GET ~/runs":                        {list, ""},
	"GET ~/issues/{issue}/runs":         {list, ""},
	"GET ~/workflows/{workflow}/runs":   {list, ""},
	"POST ~/runs":                       {write, `{"prompt":"p","resume":"RUN"}`},
	"POST ~/issues/{issue}/runs":        {write, issueRunBody},
	"POST ~/workflows/{workflow}/runs":  {write, issueRunBody},
	"GET ~/runs/{run}":                  {read, ""},
	"DELETE ~/runs/{run}":               {write, versionBody},
	"POST ~/runs/{run}/publish":         {write, "{}"},
	"POST ~/runs/{run}/cancel":          {write, "{}"},
	"GET ~/runs/{run}/thread":           {read, ""},
	"GET ~/runs/{run}/thread/events":    {read, ""},
	"POST ~/runs/{run}/thread/messages": {write, `{"content":[{"type":"text","text":"t"}]}`},
	"POST ~/runs/{run}/thread/end":      {write, "{}"},
	"GET ~/runs/{run}/egress":           {read, ""},
	"GET ~/runs/{run}/revision/diff":    {read, ""},
	"GET ~/runs/{run}/revision/history": {read, ""},
	"GET ~/runs/{run}/revision/bundle":  {write, ""},
}

// pathObjects maps a parameter of a path, or the segment before it, to what the parameter names.
var pathObjects = map[string]string{
	"template": "TEMPLATE", "templates": "TEMPLATE", "aliases": "ALIAS", "jobs": "JOB", "build": "JOB", "builds": "JOB", "TEMPLATE": "tags",
	"sandboxes": "SANDBOX", "volumes": "VOLUME", "volumecontent": "VOLUME", "secrets": "SECRET", "webhooks": "WEBHOOK",
	"tenants": "TENANT", "spaces": "TENANT", "projects": "PROJECT", "workspaces": "WORKSPACE", "operations": "OPERATION", "runs": "RUN",
	"models": "MODEL", "credentials": "CREDENTIAL", "agents": "AGENT", "uploads": "UPLOAD", "repositories": "UPLOAD", "{ref}": "sha256:UPLOAD",
}
