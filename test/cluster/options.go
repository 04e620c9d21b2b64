package cluster

import "github.com/paddock-dev/paddock/test/service"

var (
	// SandboxRoles are the roles of `paddock up` that sandboxes need.
	SandboxRoles = []string{"master", "templatecenter", "cubelet"}
	// SplitRoles are the roles of `paddock up` that runs need.
	SplitRoles = []string{"master", "templatecenter", "cubelet", "cloud", "controller"}
)

// Database is a kind of database.
type Database string

// The databases of a cluster.
const (
	SQLite  Database = "sqlite"
	MariaDB Database = "mariadb" // or MySQL 8, with TEST_MYSQL
)

// Options configures a cluster. The zero value is one `paddock up` of this build, with gVisor and SQLite.
type Options struct {
	// Roles are started as processes that share DataDir, each named after its role. The default is
	// "up", or SandboxRoles if there are replicas.
	Roles []string
	// Masters, Centers and Hosts replace a role's process with that many replicas, named master0,
	// center0, host0 and so on. Each has a data directory of that name in Dir. Replicas of the master
	// or the template center need MariaDB; the cluster adds Redis and S3 for them.
	Masters, Centers, Hosts int
	// Balancer runs in front of the masters, and of the replicas of the template center. Without it,
	// clients and roles use the first of each.
	Balancer service.Balancer
	Database Database
	// Driver is the default driver of the hosts.
	Driver string
	// Release is a version that scripts/released.sh has built, to run until [Cluster.InstallCurrent].
	Release string

	// Env has settings for all processes. They override the cluster's own.
	Env []string
	// TLS sets tls.enabled. It excludes replicas and a balancer.
	TLS bool
	// NoExec puts the data directory on a noexec mount.
	NoExec bool
	// Defaults keeps Paddock's own sizes, capacity and intervals, in place of those that make tests fast.
	Defaults bool
	// Bin is the directory of the programs. The default is PADDOCK_BIN, or the repository's bin.
	Bin string
	// Dir replaces the cluster's temporary directory. The caller removes it.
	Dir string
}

func (o Options) hasReplicas() bool { return o.Masters+o.Centers+o.Hosts > 0 }
