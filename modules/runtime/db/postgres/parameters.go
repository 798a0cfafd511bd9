package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgservicefile"
)

// libpqParameters maps each parameter of libpq 15 to 18 to its environment variable, or to "" if none is read.
var libpqParameters = map[string]string{
	// The driver implements these parameters.
	"host": "PGHOST", "port": "PGPORT", "dbname": "PGDATABASE", "user": "PGUSER", "password": "PGPASSWORD", "passfile": "PGPASSFILE",
	"service": "PGSERVICE", "options": "PGOPTIONS", "application_name": "PGAPPNAME", "target_session_attrs": "PGTARGETSESSIONATTRS",
	"sslmode": "PGSSLMODE", "sslrootcert": "PGSSLROOTCERT", "sslcert": "PGSSLCERT", "sslkey": "PGSSLKEY", "sslpassword": "",
	"sslcertmode": "PGSSLCERTMODE", "sslsni": "PGSSLSNI", "sslnegotiation": "PGSSLNEGOTIATION", "channel_binding": "PGCHANNELBINDING",
	"require_auth": "PGREQUIREAUTH", "min_protocol_version": "PGMINPROTOCOLVERSION", "max_protocol_version": "PGMAXPROTOCOLVERSION",

	// This package implements these parameters.
	"hostaddr": "PGHOSTADDR", "load_balance_hosts": "PGLOADBALANCEHOSTS", "connect_timeout": "PGCONNECT_TIMEOUT", "requiressl": "",
	"keepalives": "", "keepalives_idle": "", "keepalives_interval": "", "keepalives_count": "", "tcp_user_timeout": "",
	"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION", "ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",

	// Parse rejects these parameters if their value requires a feature that holon lacks.
	"gssencmode": "PGGSSENCMODE", "sslcrl": "PGSSLCRL", "sslcrldir": "PGSSLCRLDIR", "requirepeer": "PGREQUIREPEER", "replication": "",
	"scram_client_key": "", "scram_server_key": "",

	// These parameters are ignored, except for client_encoding=UTF8. Some are for Kerberos or OAuth, which holon does not support.
	"fallback_application_name": "", "sslcompression": "", "sslkeylogfile": "", "krbsrvname": "", "gsslib": "", "gssdelegation": "",
	"oauth_issuer": "", "oauth_client_id": "", "oauth_client_secret": "", "oauth_scope": "", "client_encoding": "",
}

func isLibpqParameter(key string) bool {
	_, ok := libpqParameters[key]
	return ok
}

// allowedValues lists the values of enumerated parameters for which the driver gives no helpful error.
var allowedValues = map[string][]string{
	"sslmode":                  {"disable", "allow", "prefer", "require", "verify-ca", "verify-full"},
	"sslnegotiation":           {"postgres", "direct"},
	"gssencmode":               {"disable", "prefer", "require"},
	"load_balance_hosts":       {"disable", "random"},
	"target_session_attrs":     {"any", "read-write", "primary", "read-only", "standby", "prefer-standby"},
	"ssl_min_protocol_version": tlsVersions,
	"ssl_max_protocol_version": tlsVersions,
}

// connectionSettings maps the keys of connection parameters to their values. An empty value stands for the default.
type connectionSettings map[string]string

// set stores a parameter. It translates aliases and obsolete keys to libpq's current ones.
func (s connectionSettings) set(key, value string) {
	switch {
	case key == "database":
		key = "dbname"
	case key == "ssl" && value == "true", key == "requiressl" && strings.HasPrefix(value, "1"):
		key, value = "sslmode", "require"
	}
	s[key] = value
}

// resolveSettings merges and validates the connection parameters from three sources. The address has the highest priority, then its
// entry in the service file (pg_service.conf), then the environment.
func (a address) resolveSettings() (connectionSettings, error) {
	s, inAddress := connectionSettings{}, connectionSettings{}
	s.set("requiressl", os.Getenv("PGREQUIRESSL"))
	for key, variable := range libpqParameters {
		if value := os.Getenv(variable); value != "" {
			s[key] = value
		}
	}
	for _, p := range a.parameters {
		inAddress.set(p.key, p.value)
	}
	if name := cmp.Or(inAddress["service"], s["service"]); name != "" {
		file, service, err := findService(name, inAddress["servicefile"])
		if err != nil {
			return nil, err
		}
		for _, key := range slices.Sorted(maps.Keys(service)) {
			s.set(key, service[key])
		}
		inAddress["service"], inAddress["servicefile"] = name, file // the driver reads the service too, and must use the same file
	}
	maps.Copy(s, inAddress)
	return s, s.validate()
}

// findService returns the connection parameters of a named service, and the file that defines it. It searches the user's service file
// first, and then the system's pg_service.conf.
func findService(name, userFile string) (file string, _ map[string]string, err error) {
	home, _ := os.UserHomeDir() // without a home folder, the file is simply not found
	files := []string{
		cmp.Or(userFile, os.Getenv("PGSERVICEFILE"), filepath.Join(cmp.Or(home, "/"), ".pg_service.conf")),
		filepath.Join(cmp.Or(os.Getenv("PGSYSCONFDIR"), "/etc/postgresql-common"), "pg_service.conf"),
	}
	for _, file := range files {
		services, err := pgservicefile.ReadServicefile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", nil, fmt.Errorf("read the service file %s: %w", file, err)
		}
		if service, err := services.GetService(name); err == nil {
			return file, service.Settings, nil
		}
	}
	return "", nil, fmt.Errorf("service %q is neither in %s nor in %s", name, files[0], files[1])
}

// validate rejects invalid values, and requirements that holon cannot meet and must not ignore.
func (s connectionSettings) validate() error {
	for _, key := range slices.Sorted(maps.Keys(allowedValues)) {
		if s[key] != "" && !slices.ContainsFunc(allowedValues[key], func(choice string) bool {
			return choice == s[key] || strings.HasSuffix(key, "_version") && strings.EqualFold(choice, s[key])
		}) {
			return fmt.Errorf("%s is %q: use one of %s", describeParameter(key), s[key], strings.Join(allowedValues[key], ", "))
		}
	}
	hasValue := func(key string, values ...string) bool { return slices.Contains(values, strings.ToLower(s[key])) }
	const noRevocationLists = "holon cannot check certificates against a revocation list: leave it out to connect without that check"
	const noSCRAMKeys = "holon cannot sign in with SCRAM keys: give it the password"
	for _, rule := range []struct {
		key     string
		refused bool
		why     string
	}{
		{"target_session_attrs", hasValue("target_session_attrs", "read-only", "standby", "prefer-standby"),
			"it selects a standby or a read-only server, but holon needs to write: use read-write, or leave it out"},
		{"gssencmode", hasValue("gssencmode", "require"), "holon cannot encrypt with GSSAPI: use gssencmode=disable and sslmode=verify-full"},
		{"sslnegotiation", hasValue("sslnegotiation", "direct") && hasValue("sslmode", "disable", "allow"), "direct needs TLS: use sslmode=verify-full"},
		{"sslcrl", s["sslcrl"] != "" && !hasValue("sslmode", "disable"), noRevocationLists},
		{"sslcrldir", s["sslcrldir"] != "" && !hasValue("sslmode", "disable"), noRevocationLists},
		{"replication", !hasValue("replication", "", "0", "false", "no", "off"), "holon needs ordinary connections: leave it out"},
		{"scram_client_key", s["scram_client_key"] != "", noSCRAMKeys},
		{"scram_server_key", s["scram_server_key"] != "", noSCRAMKeys},
	} {
		if rule.refused {
			return fmt.Errorf("%s is refused: %s", describeParameter(rule.key), rule.why)
		}
	}
	return nil
}

// describeParameter names a parameter for an error message, together with its environment variable if that is set.
func describeParameter(key string) string {
	if os.Getenv(libpqParameters[key]) != "" {
		return key + " (or " + libpqParameters[key] + ")"
	}
	return key
}

// intValue returns a parameter's value as an integer. It returns 0 if the value is missing or negative.
func (s connectionSettings) intValue(key string) (int, error) {
	n, err := strconv.ParseInt(cmp.Or(strings.TrimSpace(s[key]), "0"), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%s is %q: use a whole number", describeParameter(key), s[key])
	}
	return max(int(n), 0), nil
}

// otherLibraryParameterPattern matches the parameters of the Go libraries with which an application may share its address. The server
// would refuse them.
var otherLibraryParameterPattern = regexp.MustCompile(`^(pool_[^.]*` + // pgxpool
	`|prefer_simple_protocol|statement_cache_mode|min_read_buffer_size` + // pgx 4
	`|binary_parameters|disable_prepared_binary_result` + // lib/pq
	`|timeout|dial_timeout|read_timeout|write_timeout` + // bun's pgdriver
	`|x-.*)$`) // golang-migrate

// isServerParameter reports whether a connection parameter that the driver does not use must be sent to the server. Any key that libpq
// does not define is a server setting, such as timezone, unless it belongs to another Go library.
func isServerParameter(key, value string) bool {
	if key == "client_encoding" { // Go strings are UTF-8, and with any other encoding the server would garble them
		return strings.EqualFold(strings.ReplaceAll(value, "-", ""), "UTF8")
	}
	if otherLibraryParameterPattern.MatchString(key) {
		return false
	}
	return !isLibpqParameter(key) || value != "" && (key == "options" || key == "application_name")
}
