package configs

import "time"

// All is the module name that stands for every module.
const All = "all"

// None is the module name that stands for no module, unless the program has one of that name. Such a node waits for holon move.
const None = "none"

// MaxName is the greatest length of a node name in bytes. The name is a folder of the data dir and travels in gossip.
const MaxName = 63

// Config is what the node itself is told; a module's settings live in a Section of their own.
type Config struct {
	// Modules are the modules to run here; the single name "all" means every one, and "none" none.
	Modules []string `yaml:"modules" short:"m" help:"modules that this node runs; a comma or YAML list; all means every module, and none means that the node waits for holon move"`
	// Name is what the cluster calls this node. Empty lets the node derive one.
	Name string `yaml:"name" help:"name of this node in the cluster; empty derives a name from the host and the modules"`
	// Join are nodes of the cluster to find the others by, host or host:port of their gossip. Empty begins a cluster that
	// others may join.
	Join []string `yaml:"join" help:"other nodes through which to join the cluster; a comma or YAML list of their gossip addresses, as host or host:port; empty starts a new cluster"`
	// StartAlone lets a node with seeds create the files of its modules although no other node has answered.
	StartAlone bool `yaml:"start_alone" help:"start without waiting for other nodes; otherwise a node with new data files waits until a node in join responds, and a restored node waits up to 15 s for its peers; use it for the first node if all nodes have the same join"`
	// Cluster is what people call the cluster.
	Cluster string `yaml:"cluster" help:"display name of the cluster; the start-up output shows it instead of the cluster's ID"`
	// Listen is the address of this machine in the network of the nodes, or how to find it. It stands for the host of
	// gossip.addr and node.addr and for advertise, where they are not set.
	Listen string `yaml:"listen" help:"address at which nodes on other machines reach this node; auto, an IP address, an interface, a network such as 10.0.0.0/8, or a host name; empty means auto if join names another machine, and loopback otherwise"`
	// Bundle is a file or folder with the node's certificate. Empty means that of the data dir.
	Bundle string `yaml:"bundle" help:"this node's certificate bundle; a file with its certificate, its key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means the credentials in the data dir"`
	// ClusterSecret is what all nodes derive their certificates from: one secret, or several with commas or lines between them.
	ClusterSecret string `yaml:"cluster_secret" secret:"true" help:"random secret that all nodes share, instead of join tokens or bundles; holon cluster secret prints one; during a rotation, give several, separated by commas or lines"`
	// Advertise is the host by which other nodes reach this one. Empty means that of gossip.addr and of node.addr.
	Advertise string `yaml:"advertise" help:"host or IP address that other nodes use to reach this node; empty means the hosts of gossip.addr and node.addr"`
	// InsecureNetwork believes nodes that cannot prove who they are, and speaks with them in the clear.
	InsecureNetwork bool `yaml:"insecure_network" help:"also accept nodes without a certificate, over unencrypted connections; use it only if you trust every machine in the network"`
	// Strict encodes calls between modules of one process as if they crossed the wire, and runs write functions twice.
	Strict bool `yaml:"strict" help:"find code that would fail on several nodes or on PostgreSQL; it encodes calls within this process too, and runs each write function twice"`
	// CAFile names a PEM file; empty means the authorities of the system only.
	CAFile string `yaml:"ca_file" help:"PEM file with your own certificate authorities; used for HTTPS to services, health checks and token issuers; the system's authorities are trusted too"`
	// LBGrace is how long a stopping node says so before it closes its door.
	LBGrace time.Duration `yaml:"lb_grace" help:"how long a stopping node keeps serving, so that a load balancer can notice; /readyz returns 503 meanwhile; up to 10m"`
	// GuardedModules are the modules of which this node compares the versions that it calls.
	GuardedModules []string `yaml:"guarded_modules" help:"modules with a canary guard; this node stops calling a version of them that fails clearly more often than another; a comma or YAML list; see holon canary ls"`
	// PlatformVariables lets PORT and DATABASE_URL stand for http.addr and database where those are not set.
	PlatformVariables bool `yaml:"platform_variables" help:"use a hosting platform's variables PORT and DATABASE_URL; they apply if http.addr and database are not set; an explicit false also silences the warning that they are ignored"`

	HTTP   HTTP   `yaml:"http"`
	Gossip Gossip `yaml:"gossip"`
	Node   Node   `yaml:"node"`
	Admin  Admin  `yaml:"admin"`
	Health Health `yaml:"health"`
	// Database is a PostgreSQL server that keeps the data of modules, so that they run on any number of nodes. Empty keeps it in files.
	Database string `yaml:"database" secret:"true" help:"PostgreSQL server for the modules' data, as postgres://user@host:5432/name; with it, a module can run on any number of nodes; empty means SQLite files in the data dir"`
	// DatabaseModules are those whose data it keeps; none means all.
	DatabaseModules []string `yaml:"database_modules" help:"modules that store their data on PostgreSQL; a comma or YAML list; the others use SQLite files in the data dir; empty means all modules"`
	// DatabaseConnections is the size of the node's one pool; 0 leaves it to what the server allows.
	DatabaseConnections int `yaml:"database_connections" help:"maximum number of connections from this node to PostgreSQL; all modules share them; at least 2; 0 means a sixth of the server's limit, but from 4 to 16"`
	// DatabasePrefix stands before a module's name in the name of its schema.
	DatabasePrefix string `yaml:"database_prefix" help:"prefix of the modules' PostgreSQL schemas, such as shop_; it lets several programs share one database"`
	// DatabaseTimeout is how long one statement may run there.
	DatabaseTimeout time.Duration `yaml:"database_timeout" help:"time limit for one statement on PostgreSQL; migrations are exempt; 1s to 1h"`

	Data     Data     `yaml:"data"`
	Backup   Backup   `yaml:"backup"`
	Delivery Delivery `yaml:"delivery"`
	Log      Log      `yaml:"log"`
}

// HTTP is the public API.
type HTTP struct {
	// Addr is host:port; port 0 takes any free one.
	Addr string `yaml:"addr" help:"address of the public API; used only on nodes that run the gateway"`

	Redirect Redirect `yaml:"redirect"`
}

// Redirect is the port that redirects plain HTTP to the public API's HTTPS.
type Redirect struct {
	// Addr is host:port. Empty means off.
	Addr string `yaml:"addr" help:"address at which a gateway with TLS redirects HTTP to HTTPS; usually :80; empty means off"`
}

// Gossip is how nodes find each other.
type Gossip struct {
	// Addr is ip:port, for TCP and UDP.
	Addr string `yaml:"addr" help:"gossip address, at which other nodes find this node; TCP and UDP; the other nodes name this port in --join"`
	// KeyFile has keys for gossip beside those of the bundle.
	KeyFile string `yaml:"key_file" help:"file with the key that encrypts gossip; needed if the bundle has none; holon cluster secret prints one; during a rotation, put one key on each line"`
	// AdvertisePort is the port that other nodes are told. Zero means that of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"gossip port that other nodes use if this node is behind NAT; TCP and UDP; 0 means the port of gossip.addr"`
}

// Node is the port for calls and events between nodes.
type Node struct {
	// Addr is host:port.
	Addr string `yaml:"addr" help:"address for calls and events from other nodes"`
	// AdvertisePort is the port that other nodes are told. Zero means that of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"port that other nodes use for calls if this node is behind NAT; 0 means the port of node.addr"`
}

// Admin is the port that steers this node.
type Admin struct {
	// Addr is host:port, where host is a loopback address: anyone who reaches this port commands the node.
	Addr string `yaml:"addr" help:"address for commands and monitoring of this node; loopback only"`
}

// Health is the port for probes that come from other hosts.
type Health struct {
	// Addr is host:port. Empty means off.
	Addr string `yaml:"addr" help:"address at which other hosts can probe /livez, /readyz and /metrics; empty means off"`
}

// Data is what the node keeps on disk.
type Data struct {
	// Dir is a folder; nodes of one machine share it. A relative one is relative to the working directory.
	Dir string `yaml:"dir" help:"folder for the data; the nodes of one machine share it"`
	// MinFree is what must be free on its disk; 0 asks for nothing.
	MinFree Bytes `yaml:"min_free" help:"minimum free space on the data dir's disk; below it business writes are refused, so that accepted work can still finish; 0 means off"`
}

// Backup is the continuous backup of the modules' data files.
type Backup struct {
	// To is a folder that exists, or s3://bucket/prefix. Empty means off.
	To string `yaml:"to" like:"url,path,dir,target,bucket" help:"target of the continuous backup of the SQLite files; an existing folder, or s3://bucket/prefix; use the same on all nodes; empty means off"`
	// Every is how often changes are sent.
	Every time.Duration `yaml:"every" like:"interval,sync_interval" help:"how often the continuous backup sends changes; 100ms to 1h"`
	// Keep is how far back a restore can go.
	Keep time.Duration `yaml:"keep" like:"retention" help:"how far back in time the continuous backup can restore; 1h to 8760h"`

	S3 BackupS3 `yaml:"s3"`
}

// BackupS3 is how to reach an address that begins with s3://. For an empty setting, the usual AWS variable is read.
type BackupS3 struct {
	// Endpoint is the URL of the server. Empty means AWS.
	Endpoint string `yaml:"endpoint" like:"url,endpoint_url,host" help:"URL of the S3 server, such as https://s3.example.com; empty means AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, and without these AWS itself"`
	// Region is the bucket's region.
	Region string `yaml:"region" help:"region of the S3 bucket; empty means AWS_REGION or AWS_DEFAULT_REGION, and without these us-east-1 if an endpoint is set"`
	// AccessKey and SecretKey sign the requests.
	AccessKey string `yaml:"access_key" like:"access_key_id" secret:"true" help:"access key ID for S3; empty means AWS_ACCESS_KEY_ID"`
	SecretKey string `yaml:"secret_key" like:"secret_access_key" secret:"true" help:"secret access key for S3; empty means AWS_SECRET_ACCESS_KEY, with AWS_SESSION_TOKEN if that is set"`
	// Insecure allows an http:// endpoint that is not loopback.
	Insecure bool `yaml:"insecure" help:"allow the backup to use an S3 server without TLS; not needed for a server on loopback"`
}

// Delivery is how events reach those that listen.
type Delivery struct {
	Retry      Pauses        `yaml:"retry" help:"delays between the attempts to deliver an event; each varies by up to 20 %; if the last attempt fails, the event is parked; empty parks it at the first failure"`
	Timeout    time.Duration `yaml:"timeout" help:"time limit for an event handler's transaction; it also limits the handler's preparation, unless the subscriber declares a Timeout; 1s to 10m"`
	Keep       time.Duration `yaml:"keep" help:"how long delivered events are kept for listing and replay; 1h to 8760h"`
	MaxBacklog int           `yaml:"max_backlog" help:"maximum number of undelivered events of one module; an event counts once for each subscriber; above the limit the module refuses business writes; 1000 or more"`
	Park       []string      `yaml:"park" help:"IDs of events to park instead of delivering them; use it to get past a handler that never returns; a comma or YAML list"`
}

// Log is how the node reports what it does.
type Log struct {
	// Level is debug, info, warn or error.
	Level string `yaml:"level" help:"lowest level to log; debug, info, warn or error"`
	// Format is auto, text or json.
	Format string `yaml:"format" help:"log format; text, json or auto; auto means text on a terminal and json elsewhere"`
}

// Default returns the settings of a node that was told nothing.
func Default() Config {
	return Config{
		Modules:         []string{All},
		Join:            []string{},
		DatabaseModules: []string{},
		GuardedModules:  []string{},
		DatabaseTimeout: 15 * time.Second,
		HTTP:            HTTP{Addr: "127.0.0.1:8080"}, // loopback: nothing is open to others unless told
		Gossip:          Gossip{Addr: "127.0.0.1:7946"},
		Node:            Node{Addr: "127.0.0.1:7947"},
		Admin:           Admin{Addr: "127.0.0.1:7948"},
		Data:            Data{Dir: "./holon-data", MinFree: 128 * MiB},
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
