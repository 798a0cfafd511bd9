package configs

import "time"

// Config is what the node itself is told; a module's settings live in a Section of their own.
type Config struct {
	// Modules are the modules to run here; the single name "all" means every one, and "none" none.
	Modules []string `yaml:"modules" short:"m" help:"modules this node runs, as a comma or YAML list; all means every one, and none waits for holon move"`
	// Name is what the cluster calls this node. Empty lets the node derive one.
	Name string `yaml:"name" help:"name of this node in the cluster; empty derives one from the host and the modules"`
	// Join are nodes of the cluster to find the others by, host or host:port of their gossip. Empty begins a cluster that
	// others may join.
	Join []string `yaml:"join" help:"nodes of the cluster to join, as host or host:port of their gossip, as a comma or YAML list; empty starts a new cluster"`
	// StartAlone lets a node with seeds create the files of its modules although no other node has answered.
	StartAlone bool `yaml:"start_alone" help:"start with new data files also when no node of join answers; for the first node of a cluster whose nodes all have the same join"`
	// Cluster is what people call the cluster.
	Cluster string `yaml:"cluster" help:"name of the cluster for people; the start-up block shows it instead of the id"`
	// Listen is the address of this machine in the network of the nodes, or how to find it. It stands for the host of
	// gossip.addr and node.addr and for advertise, where they are not set.
	Listen string `yaml:"listen" help:"where nodes of other machines reach this one: auto, an IP address, an interface, a network such as 10.0.0.0/8, or a host name; empty means auto if join names another machine, else loopback"`
	// Bundle is a file or folder with the node's certificate. Empty means that of the data dir.
	Bundle string `yaml:"bundle" help:"file with this node's certificate and key and the cluster's authority, or a folder with tls.crt, tls.key, ca.crt and gossip.key; empty means those that the data dir has"`
	// ClusterSecret is what all nodes derive their certificates from: one secret, or several with commas or lines between them.
	ClusterSecret string `yaml:"cluster_secret" secret:"true" help:"random secret that all nodes share instead of tokens or bundles; holon cluster secret prints one; during a rotation several, separated by commas or lines"`
	// Advertise is the host by which other nodes reach this one. Empty means that of gossip.addr and of node.addr.
	Advertise string `yaml:"advertise" help:"host or IP address by which other nodes reach this one; empty means that of gossip.addr and node.addr"`
	// InsecureNetwork believes nodes that cannot prove who they are, and speaks with them in the clear.
	InsecureNetwork bool `yaml:"insecure_network" help:"accept nodes without a certificate too, over unencrypted connections; only for networks where every machine is trusted"`
	// Strict encodes calls between modules of one process as if they crossed the wire, and runs write functions twice.
	Strict bool `yaml:"strict" help:"encode calls inside this process too and run each write function twice, to find what would break between two nodes or on a database server"`
	// CAFile names a PEM file; empty means the authorities of the system only.
	CAFile string `yaml:"ca_file" help:"PEM file of your own certificate authorities, for HTTPS to services, health checks and issuers of tokens; those of the system are trusted too"`
	// LBGrace is how long a stopping node says so before it closes its door.
	LBGrace time.Duration `yaml:"lb_grace" help:"how long a stopping node still serves while /readyz says 503, for a load balancer to notice; up to 10m"`
	// GuardedModules are the modules of which this node compares the versions that it calls.
	GuardedModules []string `yaml:"guarded_modules" help:"modules of which a version that fails clearly more than another loses this node's calls, as a comma or YAML list; see holon canary ls"`
	// PlatformVariables lets PORT and DATABASE_URL stand for http.addr and database where those are not set.
	PlatformVariables bool `yaml:"platform_variables" help:"use the variables PORT and DATABASE_URL of a hosting platform where http.addr and database are not set; if you set it to false, there is no warning of them"`

	HTTP   HTTP   `yaml:"http"`
	Gossip Gossip `yaml:"gossip"`
	Node   Node   `yaml:"node"`
	Admin  Admin  `yaml:"admin"`
	Health Health `yaml:"health"`
	// Database is a PostgreSQL server that keeps the data of modules, so that they run on any number of nodes. Empty keeps it in files.
	Database string `yaml:"database" secret:"true" help:"PostgreSQL server that keeps the modules' data, as postgres://user@host:5432/name, so that each may run on any number of nodes; empty keeps it in the data folder"`
	// DatabaseModules are those whose data it keeps; none means all.
	DatabaseModules []string `yaml:"database_modules" help:"modules whose data that server keeps, as a comma or YAML list; the others keep theirs in the data folder; empty means all"`
	// DatabaseConnections is the size of the node's one pool; 0 leaves it to what the server allows.
	DatabaseConnections int `yaml:"database_connections" help:"most connections to that server, for all modules of this node together; at least 2; 0 means a sixth of what the server allows, from 4 to 16"`
	// DatabasePrefix stands before a module's name in the name of its schema.
	DatabasePrefix string `yaml:"database_prefix" help:"what the names of the modules' schemas begin with, such as shop_, so that several programs can use one database"`
	// DatabaseTimeout is how long one statement may run there.
	DatabaseTimeout time.Duration `yaml:"database_timeout" help:"how long one statement may run on that server, except in migrations; 1s to 1h"`

	Data     Data     `yaml:"data"`
	Backup   Backup   `yaml:"backup"`
	Delivery Delivery `yaml:"delivery"`
	Log      Log      `yaml:"log"`
}

// HTTP is the public API.
type HTTP struct {
	// Addr is host:port; port 0 takes any free one.
	Addr string `yaml:"addr" help:"where the public API listens, on nodes that run the gateway"`

	Redirect Redirect `yaml:"redirect"`
}

// Redirect is the port that redirects plain HTTP to the public API's HTTPS.
type Redirect struct {
	// Addr is host:port. Empty means off.
	Addr string `yaml:"addr" help:"where a gateway with TLS redirects plain HTTP to HTTPS, usually :80; empty means off"`
}

// Gossip is how nodes find each other.
type Gossip struct {
	// Addr is ip:port, for TCP and UDP.
	Addr string `yaml:"addr" help:"gossip address, where other nodes find this one, TCP and UDP; --join names its port"`
	// KeyFile has keys for gossip beside those of the bundle.
	KeyFile string `yaml:"key_file" help:"file with the key that seals gossip, for a bundle without one; holon cluster secret prints one; during a rotation several, one on each line"`
	// AdvertisePort is the port that other nodes are told. Zero means that of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"port that NAT forwards to gossip.addr, TCP and UDP; 0 means the same port"`
}

// Node is the port for calls and events between nodes.
type Node struct {
	// Addr is host:port.
	Addr string `yaml:"addr" help:"where other nodes reach the modules of this one"`
	// AdvertisePort is the port that other nodes are told. Zero means that of Addr.
	AdvertisePort int `yaml:"advertise_port" help:"port that NAT forwards to node.addr; 0 means the same port"`
}

// Admin is the port that steers this node.
type Admin struct {
	// Addr is host:port, where host is a loopback address: anyone who reaches this port commands the node.
	Addr string `yaml:"addr" help:"admin port, for commands and monitoring of this node; loopback only"`
}

// Health is the port for probes that come from other hosts.
type Health struct {
	// Addr is host:port. Empty means off.
	Addr string `yaml:"addr" help:"where probes from other hosts reach /livez, /readyz and /metrics; empty means off"`
}

// Data is what the node keeps on disk.
type Data struct {
	// Dir is a folder; nodes of one machine share it. A relative one is relative to the working directory.
	Dir string `yaml:"dir" help:"folder that holds the data, shared by the nodes of one machine"`
	// MinFree is what must be free on its disk; 0 asks for nothing.
	MinFree Bytes `yaml:"min_free" help:"free space on the disk below which business writes are refused, so that what is confirmed can still be finished; 0 means off"`
}

// Delivery is how events reach those that listen.
type Delivery struct {
	Retry      Pauses        `yaml:"retry" help:"pauses before a failed event is tried again, each ±20 %; after the last it is parked; an empty value parks it at once"`
	Timeout    time.Duration `yaml:"timeout" help:"how long the handler of an event may hold its transaction, and how long its preparation may take unless the subscriber declares a Timeout; 1s to 10m"`
	Keep       time.Duration `yaml:"keep" help:"how long delivered events are kept, to be listed and replayed; 1h to 8760h"`
	MaxBacklog int           `yaml:"max_backlog" help:"undelivered events of one module, counted for each subscriber, above which it refuses business writes; 1000 or more"`
	Park       []string      `yaml:"park" help:"ids of events to park instead of delivering them, as a comma or YAML list: the way past a handler that never returns"`
}

// Log is how the node reports what it does.
type Log struct {
	// Level is debug, info, warn or error.
	Level string `yaml:"level" help:"lowest level to log: debug, info, warn or error"`
	// Format is auto, text or json.
	Format string `yaml:"format" help:"log format: text, json, or auto for text on a terminal and json elsewhere"`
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
