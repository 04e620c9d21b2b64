package config_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestServiceSettings(t *testing.T) {
	const s3 = "CUBE_ARTIFACT_STORE_BACKEND=s3 CUBE_S3_ENDPOINT=localhost:9000 CUBE_S3_BUCKET=paddock"
	for variables, badKey := range map[string]string{
		"PADDOCK_DATABASE_DSN=mysql://u:hunter2@:/(?)@@tcp(db:3306)/name?tls=true": "",
		"PADDOCK_DATABASE_DSN=mysql://u:hunter2@tcp(db:3306)":                      "database.dsn",
		"PADDOCK_DATABASE_DSN=mysql://u:hunter2@tcp(db:3306)/name?a=/b":            "database.dsn",
		"PADDOCK_DATABASE_MAX_CONNECTIONS=15":                                      "database.max_connections",
		"PADDOCK_REDIS_ADDR=redis://u:hunter2@localhost":                           "redis.addr",
		"PADDOCK_REDIS_URL=redis://localhost PADDOCK_REDIS_ADDR=localhost:1":       "redis.url",
		"PADDOCK_REDIS_URL=redis://:hunter2%@localhost":                            "redis.url",
		"PADDOCK_REDIS_URL=redis://:hunter2@localhost,localhost":                   "redis.url",
		"PADDOCK_REDIS_URL=redis://:hunter2@localhost:99999":                       "redis.url",
		"PADDOCK_REDIS_URL=redis://:hunter2@localhost/x":                           "redis.url",
		"PADDOCK_REDIS_URL=redis://:hunter2@localhost?db=1":                        "redis.url",
		"PADDOCK_REDIS_URL=redis+sentinel://:hunter2@localhost":                    "redis.url",
		"PADDOCK_REDIS_URL=redis://localhost PADDOCK_REDIS_CA_FILE=/ca.pem":        "redis.ca_file",
		s3:                                 "",
		s3 + " CUBE_S3_ACCESS_KEY=hunter2": "artifact_store.s3.secret_key",
		s3 + " CUBE_S3_SECRET_KEY=hunter2": "artifact_store.s3.access_key",
		"PADDOCK_REGISTRY_MIRRORS=docker.io=localhost:5000/hub,ghcr.io=localhost": "",
		"PADDOCK_REGISTRY_MIRRORS=docker.io=https://u:hunter2@localhost":          "templatecenter.registry_mirrors",
		"PADDOCK_JWT_USER_JWKS_URL=http://127.0.0.1:1/keys":                       "",
		"PADDOCK_JWT_USER_JWKS_URL=http://idp.example/keys":                       "workspace_api.jwt.user_jwks_url",
		"PADDOCK_JWT_GATEWAY_JWKS_URL=https://idp.example/keys":                   "workspace_api.jwt.user_keys_file",
	} {
		_, _, err := config.Load(config.LoadOptions{Environ: strings.Fields(variables)})
		if (err == nil) != (badKey == "") || err != nil && (!strings.Contains(err.Error(), badKey+":") || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: %v; want an error for %q, without the password", variables, err, badKey)
		}
	}
}

func TestRedisURL(t *testing.T) {
	for url, want := range map[config.Secret]config.RedisServer{
		"redis://localhost":                   {Addrs: []string{"localhost:6379"}},
		"rediss://u:p@ss@[::1]:7000/2":        {Addrs: []string{"[::1]:7000"}, User: "u", Password: "p@ss", DB: 2, TLS: true},
		"redis+sentinel://:p@a,b:1,[::1]/m/1": {Addrs: []string{"a:26379", "b:1", "[::1]:26379"}, Master: "m", Password: "p", DB: 1},
	} {
		if got, err := (config.Redis{URL: url}).Server(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", url.Reveal(), got, err)
		}
	}
}
