package config

import (
	"cmp"
	"crypto/x509"
	"errors"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// MinConnections is the smallest database.max_connections with which every pool can make progress.
const MinConnections = 16

// mysqlPattern splits a DSN as the driver does: the name follows the last slash, and the
// address follows the last @ before it, so a password may contain any character.
var mysqlPattern = regexp.MustCompile(`(?s)^mysql://(.+@)?(tcp\([^()@]+\)|unix\([^()@]+\)|[^()/@]+)/[^/?]+(\?[^/]*)?$`)

func (d Database) check(k *checker) {
	dsn := d.DSN.Reveal()
	k.require(strings.HasPrefix(dsn, "sqlite:") && dsn != "sqlite:" || mysqlPattern.MatchString(dsn),
		"database.dsn", d.DSN, "must be sqlite:/path/file.db or mysql://user:password@tcp(host:3306)/name")
	k.between("database.max_connections", d.MaxConnections, MinConnections, 10_000)
	k.optionalPath("database.ca_file", d.CAFile)
}

// ReadCAs returns the certificates in the PEM file that the setting key names. For no file it
// returns nil, which to crypto/tls means the system's CAs.
func ReadCAs(key, file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	text, err := textfile.ReadPEM(file)
	if err != nil {
		return nil, fault.Wrap(fault.BadConfig, err, "%s", key)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fault.New(fault.BadConfig, "%s: %s has no PEM certificate", key, file)
	}
	return pool, nil
}

// RedisServer holds the parameters of a Redis connection.
type RedisServer struct {
	Addrs    []string // of the server, or of the Sentinels
	Master   string   // the name that the Sentinels monitor; empty: no Sentinel
	User     string
	Password Secret
	DB       int
	TLS      bool
}

// Enabled reports whether a Redis server is configured.
func (r Redis) Enabled() bool { return r.Addr != "" || r.URL != "" }

var redisURL = regexp.MustCompile(`^redis(s?)(\+sentinel)?://(?:(.*)@)?([^/@?#]+)(?:/([^@?#]*))?$`)

// Server returns the server that the settings name. Its errors never quote the URL.
func (r Redis) Server() (RedisServer, error) {
	if r.URL == "" {
		return RedisServer{Addrs: []string{r.Addr}, Password: r.Password}, nil
	}
	part := redisURL.FindStringSubmatch(strings.TrimSpace(r.URL.Reveal()))
	if part == nil {
		return RedisServer{}, errors.New("must be redis[s]://[user:password@]host[:port][/db] or redis[s]+sentinel://[user:password@]host[:port],.../master[/db], without a query")
	}
	s, sentinel, db, port := RedisServer{TLS: part[1] != "", Password: r.Password}, part[2] != "", part[5], "6379"
	user, password, _ := strings.Cut(part[3], ":")
	var errUser, err error
	s.User, errUser = url.PathUnescape(user)
	if password, err = url.PathUnescape(password); err != nil || errUser != nil {
		return RedisServer{}, errors.New("must have % in the user or password written as %25")
	}
	s.Password = cmp.Or(s.Password, Secret(password))
	if sentinel {
		port = "26379"
		if s.Master, db, _ = strings.Cut(db, "/"); s.Master == "" {
			return RedisServer{}, errors.New("must name the master after the Sentinels, as in redis+sentinel://host:26379/mymaster")
		}
	}
	if db != "" {
		if s.DB, err = strconv.Atoi(db); err != nil || s.DB < 0 {
			return RedisServer{}, errors.New("must end in a database number, if anything follows the server")
		}
	}
	for addr := range strings.SplitSeq(part[4], ",") {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr += ":" + port
		}
		host, p, err := net.SplitHostPort(addr)
		if n, bad := strconv.ParseUint(p, 10, 16); err != nil || bad != nil || n == 0 || host == "" || len(s.Addrs) > 0 && !sentinel {
			return RedisServer{}, errors.New("must name one host[:port], or several separated by commas for Sentinel")
		}
		s.Addrs = append(s.Addrs, addr)
	}
	return s, nil
}

func (r Redis) check(k *checker) {
	if r.Addr != "" {
		k.require(r.URL == "", "redis.url", r.URL, "must not be set together with redis.addr")
		if strings.Contains(r.Addr, "://") {
			k.require(false, "redis.addr", redacted(r.Addr), "must be host:port; put a URL in redis.url")
		} else {
			k.address("redis.addr", r.Addr)
		}
	}
	s, err := r.Server()
	if err != nil {
		k.require(false, "redis.url", r.URL, err.Error())
	} else if r.CAFile != "" {
		k.path("redis.ca_file", r.CAFile)
		k.require(s.TLS, "redis.ca_file", r.CAFile, "needs a redis.url that starts with rediss")
	}
}

// Address returns the object store's host or host:port, and whether it is reached over TLS.
func (s S3) Address() (host string, secure bool) {
	if u, err := url.Parse(s.Endpoint); err == nil && u.Host != "" {
		return u.Host, u.Scheme == "https"
	}
	name := strings.TrimSuffix(strings.ToLower(s.Endpoint), ":443")
	return s.Endpoint, s.UseSSL || strings.HasSuffix(name, ".amazonaws.com") || strings.HasSuffix(name, ".amazonaws.com.cn")
}

func (s S3) checkKeys(k *checker) {
	k.require(s.AccessKey != "" || s.SecretKey == "" && s.SessionToken == "", "artifact_store.s3.access_key", "unset", "must be set when secret_key or session_token is set")
	k.require(s.SecretKey != "" || s.AccessKey == "", "artifact_store.s3.secret_key", "unset", "must be set when access_key is set")
}

// mirrorPattern matches REGISTRY=HOST[:PORT][/PREFIX].
var mirrorPattern = regexp.MustCompile(`^([^=/*]+)=([^=/*]+)((?:/[a-z0-9]+(?:[._-]+[a-z0-9]+)*)*)$`)

func (t TemplateCenter) checkRegistries(k *checker) {
	for _, m := range t.RegistryMirrors {
		part := mirrorPattern.FindStringSubmatch(m)
		k.require(part != nil && registryPattern.MatchString(part[1]) && registryPattern.MatchString(part[2]), "templatecenter.registry_mirrors", redacted(m),
			"must be REGISTRY=MIRROR[/PREFIX] without a scheme, such as docker.io=mirror.example.com")
	}
	for _, h := range t.PrivateRegistryHosts {
		k.require(registryPattern.MatchString(h), "templatecenter.private_registry_hosts", h, "must be host, host:port or host:*, without a scheme")
	}
	k.optionalPath("templatecenter.registry_certs_dir", t.RegistryCertsDir)
}

// jwksURL rejects plain HTTP except on loopback, because an on-path attacker could substitute keys.
func (k *checker) jwksURL(key, v string) {
	if v == "" {
		return
	}
	k.require(IsSecureURL(v), key, redacted(v), "must be an https:// URL, or an http:// URL on loopback, without a username or password")
}
