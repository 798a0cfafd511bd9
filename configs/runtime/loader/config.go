package loader

import (
	"time"

	"holon/configs"
)

// All is the value of Config.Modules that selects every module of the program.
const All = "all"

// None is the value of Config.Modules for a node that starts without modules. The command holon move can give it modules later. If the
// program has a module named "none", the value selects that module.
const None = "none"

// MaxName is the maximum length of a node name, in bytes. The name is used as a folder name in the data dir, and is sent in gossip
// messages.
const MaxName = 63

// Config holds the settings of the node itself. The settings of a module are in a [Section] of their own.
type Config struct {
	// Modules names the modules that this node runs. It may instead hold only [All] or [None].
	Modules []string `yaml:"modules" short:"m" help:"modules that this node runs; a comma or YAML list; all means every module, and none means that the node waits for holon move"`
	// Name is the node's name in the cluster. If it is empty, the node derives a name from its host and modules.
	Name string `yaml:"name" help:"name of this node in the cluster; empty derives a name from the host and the modules"`
	// Join lists the gossip addresses of other nodes, as host or host:port. If it is empty, the node starts a new cluster.
	Join []string `yaml:"join" help:"other nodes through which to join the cluster; a comma or YAML list of their gossip addresses, as host or host:port; empty starts a new cluster"`
	// StartAlone lets the node start without waiting for other nodes. By default, a node with new data files waits until a node in
	// Join responds. A node that was restored from a backup waits up to 15 s for its peers.
	StartAlone bool `yaml:"start_alone" help:"start without waiting for other nodes; otherwise a node with new data files waits until a node in join responds, and a restored node waits up to 15 s for its peers; use it for the first node if all nodes have the same join"`
	// Cluster is the display name of the cluster.
	Cluster string `yaml:"cluster" help:"display name of the cluster; the start-up output shows it instead of the cluster's ID"`
	// Listen is the address at which other machines reach this node. It may also be a rule for finding the address, such as "auto" or
	// "eth0". The address is the default for Advertise, and for the hosts of Gossip.Addr and Node.Addr.
	Listen string `yaml:"listen" help:"address at which nodes on other machines reach this node; auto, an IP address, an interface, a network such as 10.0.0.0/8, or a host name; empty means auto if join names another machine, and loopback otherwise"`
	// Bundle is the file or folder with the node's certificate. Empty means the credentials in the data dir.
	Bundle string `yaml:"bundle" help:"this node's certificate bundle; a file with its certificate, its key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means the credentials in the data dir"`
	// ClusterSecret is the shared secret from which all nodes derive their certificates. During a rotation it holds several secrets,
	// separated by commas or newlines.
	ClusterSecret string `yaml:"cluster_secret" secret:"true" help:"random secret that all nodes share, instead of join tokens or bundles; holon cluster secret prints one; during a rotation, give several, separated by commas or lines"`
	// Advertise is the host that other nodes use to reach this node. Empty means the hosts of Gossip.Addr and Node.Addr.
	Advertise string `yaml:"advertise" help:"host or IP address that other nodes use to reach this node; empty means the hosts of gossip.addr and node.addr"`
	// InsecureNetwork makes the node also accept peers without a certificate, over unencrypted connections.
	InsecureNetwork bool `yaml:"insecure_network" help:"also accept nodes without a certificate, over unencrypted connections; use it only if you trust every machine in the network"`
	// Strict is a testing mode that reveals code which would fail on several nodes or on PostgreSQL. Calls within the process get the
	// results that they have between nodes. The functions of storage.Transact run twice, as after a retry.
	Strict bool `yaml:"strict" help:"find code that would fail on several nodes or on PostgreSQL; it encodes calls within this process too, and runs transaction functions twice"`
	// Accept names changes of the program with which the node starts although they lose, strand or double work.
	Accept []string `yaml:"accept" help:"changes of the program to start with although they lose work; a comma or YAML list of the names that a refused start or holon check prints; all starts despite any change"`
	// KeepRequests is how many recent requests of any status the node keeps in memory, with their calls, SQL statements, log lines and
	// events. With 0, a gateway keeps only failed, slow and refused requests.
	KeepRequests int `yaml:"keep_requests" help:"how many recent requests of any status to keep for the console and holon requests, with their calls, SQL, log lines and events; set it on every node; up to 10000; holon dev keeps 500; 0 means off"`
	// CAFile is a PEM file with certificate authorities to trust in addition to the system's.
	CAFile string `yaml:"ca_file" help:"PEM file with your own certificate authorities; used for HTTPS to services, health checks and token issuers; the system's authorities are trusted too"`
	// LBGrace is how long a stopping node keeps serving after /readyz begins to fail, so that a load balancer can notice.
	LBGrace time.Duration `yaml:"lb_grace" help:"how long a stopping node keeps serving, so that a load balancer can notice; /readyz returns 503 meanwhile; up to 10m"`
	// GuardedModules lists modules whose faulty releases this node avoids automatically. While two versions of such a module are
	// running, the node compares the failure rates of its calls to them. It stops calling a version that fails clearly more often.
	GuardedModules []string `yaml:"guarded_modules" help:"modules with a canary guard; this node stops calling a version of them that fails clearly more often than another; a comma or YAML list; see holon canary ls"`
	// PlatformVariables enables two environment variables that hosting platforms set. PORT becomes the default for HTTP.Addr, and
	// DATABASE_URL the default for Database.
	PlatformVariables bool `yaml:"platform_variables" help:"use a hosting platform's variables PORT and DATABASE_URL; they apply if http.addr and database are not set; an explicit false also silences the warning that they are ignored"`

	HTTP   HTTP   `yaml:"http"`
	Gossip Gossip `yaml:"gossip"`
	Node   Node   `yaml:"node"`
	Admin  Admin  `yaml:"admin"`
	Health Health `yaml:"health"`
	// Database is the URL of a PostgreSQL server for the modules' data. Empty means SQLite files in the data dir.
	Database string `yaml:"database" secret:"true" help:"PostgreSQL server for the modules' data, as postgres://user@host:5432/name; with it, a module can run on any number of nodes; empty means SQLite files in the data dir"`
	// DatabaseModules names the modules that use PostgreSQL. Empty means all modules.
	DatabaseModules []string `yaml:"database_modules" help:"modules that store their data on PostgreSQL; a comma or YAML list; the others use SQLite files in the data dir; empty means all modules"`
	// DatabaseConnections is the size of the connection pool that the node's modules share. Zero derives the size from the server's
	// limit.
	DatabaseConnections int `yaml:"database_connections" help:"maximum number of connections from this node to PostgreSQL; all modules share them; at least 2; 0 means a sixth of the server's limit, but from 4 to 16"`
	// DatabasePrefix is prepended to a module's name to form the name of its PostgreSQL schema.
	DatabasePrefix string `yaml:"database_prefix" help:"prefix of the modules' PostgreSQL schemas, such as shop_; it lets several programs share one database"`
	// DatabaseStopOlder makes a change that breaks older releases stop the writes of their nodes, instead of waiting for those nodes to end.
	DatabaseStopOlder bool `yaml:"database_stop_older" help:"let a change that breaks older releases stop the writes of their nodes, instead of waiting until they have ended; for platforms that end old nodes only when a new one is ready"`
	// DatabaseTimeout limits the duration of one PostgreSQL statement.
	DatabaseTimeout time.Duration `yaml:"database_timeout" help:"time limit for one statement on PostgreSQL; migrations are exempt; 1s to 1h"`

	Data     Data     `yaml:"data"`
	Backup   Backup   `yaml:"backup"`
	Delivery Delivery `yaml:"delivery"`
	Log      Log      `yaml:"log"`
}

// HTTP configures the port of the public API.
type HTTP struct {
	// Addr is the listen address, as host:port. Port 0 selects a free port.
	Addr string `yaml:"addr" help:"address of the public API; used only on nodes that run the gateway"`

	Redirect Redirect `yaml:"redirect"`
}

// Redirect configures the port that redirects plain HTTP to the public API's HTTPS.
type Redirect struct {
	// Addr is the listen address, as host:port. Empty disables the port.
	Addr string `yaml:"addr" help:"address at which a gateway with TLS redirects HTTP to HTTPS; usually :80; empty means off"`
}

// Gossip configures the port through which nodes discover each other.
type Gossip struct {
	// Addr is the listen address for TCP and UDP, as ip:port.
	Addr string `yaml:"addr" help:"gossip address, at which other nodes find this node; TCP and UDP; the other nodes name this port in --join"`
	// KeyFile is a file with keys that encrypt gossip. The node uses them in addition to any gossip keys that come with its
	// certificate.
	KeyFile string `yaml:"key_file" help:"file with the key that encrypts gossip; needed if the bundle has none; holon cluster secret prints one; during a rotation, put one key on each line"`
	// AdvertisePort is the port that other nodes connect to. Zero means the port of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"gossip port that other nodes use if this node is behind NAT; TCP and UDP; 0 means the port of gossip.addr"`
}

// Node configures the port for calls and events between nodes.
type Node struct {
	// Addr is the listen address, as host:port.
	Addr string `yaml:"addr" help:"address for calls and events from other nodes"`
	// AdvertisePort is the port that other nodes connect to. Zero means the port of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"port that other nodes use for calls if this node is behind NAT; 0 means the port of node.addr"`
}

// Admin configures the port that commands use to inspect and control this node.
type Admin struct {
	// Addr is the listen address, as host:port. The host must be loopback, because this port controls the node.
	Addr string `yaml:"addr" help:"address for commands and monitoring of this node; loopback only"`
}

// Health configures the port for probes from other hosts.
type Health struct {
	// Addr is the listen address, as host:port. Empty disables the port.
	Addr string `yaml:"addr" help:"address at which other hosts can probe /livez, /readyz and /metrics; empty means off"`
}

// Data configures the node's storage on disk.
type Data struct {
	// Dir is the data dir, which the nodes of one machine share. A relative path starts at the working directory.
	Dir string `yaml:"dir" help:"folder for the data; the nodes of one machine share it"`
	// MinFree is the minimum free disk space. Below it, the modules refuse writes for new work, so that work which they have already
	// accepted can finish. Zero disables the check.
	MinFree configs.Bytes `yaml:"min_free" help:"minimum free space on the data dir's disk; below it business writes are refused, so that accepted work can still finish; 0 means off"`
}

// Backup configures the continuous backup of the modules' SQLite files.
type Backup struct {
	// To is an existing folder, or s3://bucket/prefix. Empty disables the continuous backup.
	To string `yaml:"to" like:"url,path,dir,target,bucket" help:"target of the continuous backup of the SQLite files; an existing folder, or s3://bucket/prefix; use the same on all nodes; empty means off"`
	// Every is the interval at which changes are sent to the backup.
	Every time.Duration `yaml:"every" like:"interval,sync_interval" help:"how often the continuous backup sends changes; 100ms to 1h"`
	// Keep is how far back in time a restore can go.
	Keep time.Duration `yaml:"keep" like:"retention" help:"how far back in time the continuous backup can restore; 1h to 8760h"`

	S3 BackupS3 `yaml:"s3"`
}

// BackupS3 configures access to a backup target that begins with s3://. An empty field falls back to the usual AWS variable.
type BackupS3 struct {
	// Endpoint is the URL of the server. Empty means AWS.
	Endpoint string `yaml:"endpoint" like:"url,endpoint_url,host" help:"URL of the S3 server, such as https://s3.example.com; empty means AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, and without these AWS itself"`
	// Region is the bucket's region.
	Region string `yaml:"region" help:"region of the S3 bucket; empty means AWS_REGION or AWS_DEFAULT_REGION, and without these us-east-1 if an endpoint is set"`
	// AccessKey and SecretKey are the credentials that sign the requests.
	AccessKey string `yaml:"access_key" like:"access_key_id" secret:"true" help:"access key ID for S3; empty means AWS_ACCESS_KEY_ID"`
	SecretKey string `yaml:"secret_key" like:"secret_access_key" secret:"true" help:"secret access key for S3; empty means AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if that is set"`
	// UseRole takes temporary credentials from the role of the instance, task or pod, instead of keys.
	UseRole bool `yaml:"use_role" like:"role,iam,iam_role,use_iam" help:"use the AWS role of the EC2 instance, ECS task or EKS pod for S3, instead of keys; its credentials are renewed automatically"`
	// Insecure allows an http:// endpoint on a host other than loopback.
	Insecure bool `yaml:"insecure" help:"allow the backup to use an S3 server without TLS; not needed for a server on loopback"`
}

// Delivery configures how events are delivered to subscribers.
type Delivery struct {
	Retry      Pauses        `yaml:"retry" help:"delays between the attempts to deliver an event; each varies by up to 20 %; if the last attempt fails, the event is parked; empty parks it at the first failure"`
	Timeout    time.Duration `yaml:"timeout" help:"time limit for an event handler's transaction; it also limits a job, unless its subscriber declares a Timeout; 1s to 10m"`
	Keep       time.Duration `yaml:"keep" help:"how long delivered events are kept for listing and replay; 1h to 8760h"`
	MaxBacklog int           `yaml:"max_backlog" help:"maximum number of undelivered events of one module; an event counts once for each subscriber; above the limit the module refuses business writes; 1000 or more"`
	Park       []string      `yaml:"park" help:"IDs of events to park instead of delivering them; use it to get past a handler that never returns; a comma or YAML list"`
}

// Log configures the node's log.
type Log struct {
	// Level is debug, info, warn or error.
	Level string `yaml:"level" help:"lowest level to log; debug, info, warn or error"`
	// Format is auto, text or json.
	Format string `yaml:"format" help:"log format; text, json or auto; auto means text on a terminal and json elsewhere"`
}

// Default returns the default settings of a node.
func Default() Config {
	return Config{
		Modules:         []string{All},
		Join:            []string{},
		DatabaseModules: []string{},
		Accept:          []string{},
		GuardedModules:  []string{},
		DatabaseTimeout: 15 * time.Second,
		HTTP:            HTTP{Addr: "127.0.0.1:8080"}, // loopback, so that nothing is exposed by default
		Gossip:          Gossip{Addr: "127.0.0.1:7946"},
		Node:            Node{Addr: "127.0.0.1:7947"},
		Admin:           Admin{Addr: "127.0.0.1:7948"},
		Data:            Data{Dir: "./holon-data", MinFree: 128 * configs.MiB},
		Backup:          Backup{Every: 500 * time.Millisecond, Keep: 72 * time.Hour},
		Delivery: Delivery{
			Retry:      Pauses{time.Second, 5 * time.Second, 30 * time.Second, 2 * time.Minute, 10 * time.Minute},
			Timeout:    30 * time.Second,
			Keep:       7 * 24 * time.Hour,
			MaxBacklog: 1_000_000, // about 1 GiB on disk
			Park:       []string{},
		},
		Log: Log{Level: "info", Format: "auto"},
	}
}
