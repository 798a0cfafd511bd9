package loader

import (
	"errors"
	"math"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"time"
	"uuid"

	"holon/configs"
	"holon/configs/runtime/settingtext"
)

var nodeNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Validate checks the node's settings, and returns a joined error with one [Invalid] error for each bad value. It does not check that
// the modules exist: [Load] does that.
func (c *Config) Validate() error {
	errs := []error{
		configs.Address("http.addr", c.HTTP.Addr),
		validateLoopbackAddress("admin.addr", c.Admin.Addr),
		configs.OneOf("log.level", c.Log.Level, "debug", "info", "warn", "error"),
		configs.OneOf("log.format", c.Log.Format, "auto", "text", "json"),
	}
	errs = append(errs, c.validateCluster()...)
	errs = append(errs, configs.Between("lb_grace", c.LBGrace, 0, 10*time.Minute), configs.Between("keep_requests", c.KeepRequests, 0, 10_000))
	errs = append(errs, c.Delivery.validate()...)
	errs = append(errs, configs.Between("backup.every", c.Backup.Every, 100*time.Millisecond, time.Hour))
	errs = append(errs, configs.Between("backup.keep", c.Backup.Keep, time.Hour, 365*24*time.Hour))
	if c.HTTP.Redirect.Addr != "" {
		errs = append(errs, configs.Address("http.redirect.addr", c.HTTP.Redirect.Addr))
	}
	if c.Health.Addr != "" {
		errs = append(errs, configs.Address("health.addr", c.Health.Addr))
	}
	if c.Name != "" && (len(c.Name) > MaxName || !nodeNamePattern.MatchString(c.Name)) {
		errs = append(errs, configs.Invalid("name",
			"must be 1 to %d letters, digits, dots, dashes or underscores, the first a letter or a digit, not %s",
			MaxName, settingtext.Quote(c.Name)))
	}
	if c.Data.Dir == "" {
		errs = append(errs, configs.Invalid("data.dir", "must name a folder"))
	}
	return errors.Join(append(errs, c.validateDatabase()...)...)
}

// maxClusterNameLen limits the cluster's name, in bytes, because every gossip message carries the name.
const maxClusterNameLen = 32

// validateCluster checks the settings for joining a cluster: this node's addresses, the nodes to join, and the cluster's name.
func (c *Config) validateCluster() []error {
	errs := []error{configs.Address("node.addr", c.Node.Addr), configs.Address("gossip.addr", c.Gossip.Addr)}
	if host, _, err := net.SplitHostPort(c.Gossip.Addr); err == nil {
		if _, err := netip.ParseAddr(host); err != nil {
			errs = append(errs, configs.Invalid("gossip.addr", "must begin with an IP address, not %s", settingtext.Quote(host)))
		}
	}
	if !isValidListenSetting(c.Listen) {
		errs = append(errs, configs.Invalid("listen", "must be auto, or an IP address, interface, network or host name of this machine, without a port, not %s",
			settingtext.Quote(c.Listen)))
	}
	errs = append(errs, configs.Between("gossip.advertise_port", c.Gossip.AdvertisePort, 0, 65535), configs.Between("node.advertise_port", c.Node.AdvertisePort, 0, 65535))
	_, notIP := netip.ParseAddr(c.Listen)
	resolvedAtStart := c.Listen != "" && notIP != nil // the node finds the address when it starts
	if c.Advertise != "" && !settingtext.IsValidHost(c.Advertise) {
		errs = append(errs, configs.Invalid("advertise", "must be an IP address or a host name without a port, not %s", settingtext.Quote(c.Advertise)))
	}
	if host, _, err := net.SplitHostPort(c.Gossip.Addr); err == nil && !resolvedAtStart && c.Advertise != "" && isLoopback(host) && !isLoopback(c.Advertise) {
		errs = append(errs, &settingtext.InvalidError{Key: "advertise", Message: "is " + settingtext.Quote(c.Advertise) + ", but this node listens for other nodes only on " + host,
			Hint: "to listen on that address too, add --listen auto"})
	}
	for key, addr := range map[string]string{"gossip.addr": c.Gossip.Addr, "node.addr": c.Node.Addr} {
		if host, _, err := net.SplitHostPort(addr); err == nil && c.Advertise == "" && c.Listen == "" && isWildcardHost(host) {
			errs = append(errs, &settingtext.InvalidError{Key: key, Message: "is " + settingtext.Quote(addr) + ", which other nodes cannot use to reach this node",
				Hint: "set this node's address with --advertise, or let the node find it with --listen auto"})
		}
	}
	if c.Cluster != "" && (len(c.Cluster) > maxClusterNameLen || !nodeNamePattern.MatchString(c.Cluster)) {
		errs = append(errs, configs.Invalid("cluster", "must be 1 to %d letters, digits, dots, dashes or underscores, not %s", maxClusterNameLen, settingtext.Quote(c.Cluster)))
	}
	for _, seed := range c.Join {
		errs = append(errs, validateJoinAddress(seed))
	}
	return errs
}

// interfaceNamePattern matches the interface names that Linux allows, except for characters that suggest a mistyped address.
var interfaceNamePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.@-]{0,14}$`)

// isValidListenSetting reports whether text is auto, an IP address, a network, an interface name or a host name.
func isValidListenSetting(text string) bool {
	_, err := netip.ParsePrefix(text)
	return err == nil || settingtext.IsValidHost(text) || interfaceNamePattern.MatchString(text)
}

// validateJoinAddress checks that an address in the setting "join" has the form host or host:port.
func validateJoinAddress(seed string) error {
	addr := seed
	if _, _, err := net.SplitHostPort(seed); err != nil {
		addr = net.JoinHostPort(strings.Trim(seed, "[]"), "7946")
	}
	host, _, _ := net.SplitHostPort(addr)
	if host == "" || configs.Address("join", addr) != nil {
		return configs.Invalid("join", "must be host or host:port of another node's gossip, not %s", settingtext.Quote(seed))
	}
	return nil
}

// databasePrefixPattern matches a valid prefix for PostgreSQL schema names. The prefix must be short, because PostgreSQL limits the
// length of names. A schema's name also holds the module's name, and gets longer when the module's data is moved to SQLite.
var databasePrefixPattern = regexp.MustCompile(`^([a-z][a-z0-9_]{0,23})?$`)

func (c *Config) validateDatabase() (errs []error) {
	if n := c.DatabaseConnections; n < 0 || n == 1 {
		errs = append(errs, configs.Invalid("database_connections", "must be at least 2, or 0 for the default, not %d", n))
	}
	errs = append(errs, configs.Between("database_timeout", c.DatabaseTimeout, time.Second, time.Hour))
	switch p := c.DatabasePrefix; {
	case !databasePrefixPattern.MatchString(p):
		errs = append(errs, configs.Invalid("database_prefix", "must be up to 24 lower-case letters, digits or underscores, the first a letter, not %s", settingtext.Quote(p)))
	case strings.HasPrefix(p, "pg_"):
		errs = append(errs, configs.Invalid("database_prefix", "must not begin with pg_, which PostgreSQL reserves"))
	}
	return errs
}

// These limit the number and the length of the delays in delivery.retry.
const (
	maxRetryDelays = 20
	maxRetryDelay  = 24 * time.Hour
)

func (d *Delivery) validate() []error {
	errs := []error{
		configs.Between("delivery.timeout", d.Timeout, time.Second, 10*time.Minute),
		configs.Between("delivery.keep", d.Keep, time.Hour, 365*24*time.Hour),
		configs.Between("delivery.max_backlog", d.MaxBacklog, 1000, math.MaxInt32),
	}
	if len(d.Retry) > maxRetryDelays {
		errs = append(errs, configs.Invalid("delivery.retry", "must have at most %d pauses, not %d", maxRetryDelays, len(d.Retry)))
	}
	for _, p := range d.Retry {
		errs = append(errs, configs.Between("delivery.retry", p, time.Millisecond, maxRetryDelay))
	}
	for _, id := range d.Park {
		if u, err := uuid.Parse(id); err != nil || u.String() != id {
			errs = append(errs, configs.Invalid("delivery.park", "must be ids of events as holon events ls shows them, not %q", id))
		}
	}
	return errs
}

// validateLoopbackAddress is like Address, but also requires a loopback host.
func validateLoopbackAddress(key, addr string) error {
	if err := configs.Address(key, addr); err != nil {
		return err
	}
	if host, _, _ := net.SplitHostPort(addr); isLoopback(host) {
		return nil
	}
	return &settingtext.InvalidError{
		Key:     key,
		Message: "must be a loopback address such as 127.0.0.1:7948, not " + settingtext.Quote(addr),
		Hint:    "anyone who reaches this port controls the node; for probes from other hosts use --health-addr",
	}
}

// isWildcardHost reports whether listening on host means listening on every interface.
func isWildcardHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.IsLoopback()
}
