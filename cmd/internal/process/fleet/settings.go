package fleet

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
	"holon/modules/storage/postgres"
)

// The help texts of the flags that fill Sources.
const (
	FileHelp = "file of settings for the nodes, without its addresses, data dir, cluster, database, brokers, backup, TLS and mail server (default: none)"
	SetHelp  = "a setting of all nodes, as key=value; it may name a database, a broker or a backup"
	UseHelp  = "parts of --config to use although they reach outside: database, outlets, inlets, backup or mail"
)

const (
	// configFile is the nodes' copy of Sources.File in the fleet's folder.
	configFile = "holon.yaml"
	anyPort    = "127.0.0.1:0"
)

var (
	// outside are the settings of holon's modules that name a server or a certificate. They are emptied, whether a file or the program's code
	// has set them.
	outside = []string{
		"gateway.tls.cert_file", "gateway.tls.key_file", "gateway.acme.hosts", "gateway.acme.eab_key_id", "gateway.acme.eab_hmac_key",
		"gateway.acme.eab_hmac_key_file", "user.mail.smtp", "user.mail.username", "user.mail.password",
	}
	// usable has the keys that each value of --use lets through.
	usable = map[string][]string{
		"database": {"database", "database_modules", "database_connections", "database_timeout"},
		"outlets":  {"outlets"}, "inlets": {"inlets"}, "backup": {"backup"}, "mail": {"user.mail.smtp", "user.mail.username", "user.mail.password"},
	}
	// decided are the settings that make the nodes a cluster of their own.
	decided = []string{"name", "modules", "join", "listen", "advertise", "data.dir", "admin.addr", "health.addr", "node.addr", "node.advertise_port",
		"gossip.addr", "gossip.advertise_port", "database_prefix", "platform_variables"}
	// inherited are the variables that holon reads: its own, and those of OpenTelemetry, hosting platforms and systemd.
	inherited = []string{"HOLON_", "OTEL_", "DATABASE_URL=", "PORT=", "NOTIFY_SOCKET=", "LISTEN_FDS=", "LISTEN_FDNAMES=", "LISTEN_PID=",
		"WATCHDOG_USEC=", "WATCHDOG_PID=", "JOURNAL_STREAM=", "STATE_DIRECTORY=", "CREDENTIALS_DIRECTORY="}
)

// Sources are what the settings of a fleet are made of, the weakest first.
type Sources struct {
	// File is a configuration file; "" and none mean no file. Use names parts of it that would be left out.
	File string
	Use  []string
	// Defaults are values by key.
	Defaults map[string]string
	// Set has texts of the form key=value.
	Set []string
}

// Settings are those of all nodes of a fleet. Several fleets may share them.
type Settings struct {
	// LeftOut are the keys that the file or the program's code sets, and that the nodes do not get.
	LeftOut []string
	// Set is Sources.Set with *** for the value of each secret.
	Set []string

	file []byte
	// variables are values by the name of the variable.
	variables map[string]string
	// http is where the gateway listens at first, and scheme that of its URL.
	http, scheme string
	// database is nil if the modules have files.
	database *postgres.Config
}

// LoadSettings reads and checks the settings.
func LoadSettings(p program.Program, from Sources) (*Settings, error) {
	var used []string
	for _, part := range from.Use {
		if usable[part] == nil {
			return nil, misuse("--use %s: use one of %s", part, strings.Join(slices.Sorted(maps.Keys(usable)), ", "))
		}
		used = append(used, usable[part]...)
	}
	s := &Settings{scheme: "http"}
	s.variables = map[string]string{"HOLON_LOG_FORMAT": "text", "HOLON_HTTP_ADDR": anyPort, "HOLON_PLATFORM_VARIABLES": "false"}
	if from.File != "" && from.File != "none" {
		if err := s.read(p, from.File, used); err != nil {
			return nil, err
		}
	} else if len(used) > 0 {
		return nil, misuse("--use names a part of a configuration file: add --config FILE, or name the setting with --set")
	}
	before, err := s.load(p, from.File)
	if before == nil {
		return nil, err
	}
	for _, e := range before.Entries() {
		if slices.Contains(outside, e.Key) && !slices.Contains(used, e.Key) && e.Value != `""` && e.Value != "[]" {
			s.variables[e.Env], s.LeftOut = "", append(s.LeftOut, e.Key)
		}
	}
	for key, value := range from.Defaults {
		s.variables[variableOf(key)] = value
	}
	return s, s.set(p, from)
}

// set applies from.Set, and checks the result.
func (s *Settings) set(p program.Program, from Sources) error {
	var keys, known []string
	for _, text := range from.Set {
		key, value, ok := strings.Cut(text, "=")
		switch {
		case !ok:
			return misuse("--set takes key=value, such as delivery.timeout=5s") // the text may be a secret
		case slices.Contains(decided, key):
			return misuse("--set %s: chaos chooses this setting itself; leave it out", key)
		}
		s.variables[variableOf(key)], keys = value, append(keys, key)
	}
	loaded, err := s.load(p, from.File)
	if loaded == nil {
		return err
	}
	s.Set = slices.Clone(from.Set)
	for _, e := range loaded.Entries() {
		known = append(known, e.Key)
		for i, key := range keys {
			if e.Secret && key == e.Key {
				s.Set[i] = key + "=***"
			}
		}
		if e.Key == "gateway.tls.cert_file" && e.Value != `""` {
			s.scheme = "https"
		}
	}
	for _, key := range keys {
		if near := configs.Nearest(key, known); !slices.Contains(known, key) && near != "" {
			return misuse("--set %s: unknown setting (did you mean %s?)", key, near)
		} else if !slices.Contains(known, key) {
			return misuse("--set %s: unknown setting", key)
		}
	}
	if err != nil {
		return err
	}
	s.http = loaded.Config.HTTP.Addr
	if loaded.Config.Database != "" {
		database, err := postgres.Parse(loaded.Config.Database)
		if err != nil {
			return &exit.Error{Code: exit.Config, Text: "database: " + err.Error()}
		}
		s.database = &database
	}
	return nil
}

// load returns what a node would read, as settings.LoadFrom does. Errors name the original file, whose lines are those of the copy.
func (s *Settings) load(p program.Program, original string) (*settings.Settings, error) {
	dir, err := os.MkdirTemp("", p.Name+"-settings-")
	if err != nil {
		return nil, fmt.Errorf("make a temporary folder: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }() // it is temporary
	path := filepath.Join(dir, configFile)
	if err := os.WriteFile(path, s.file, 0o600); err != nil {
		return nil, err
	}
	loaded, err := settings.LoadFrom(p, configs.Sources{File: path, Env: s.environment(""), Flags: map[string]string{"data.dir": dir}})
	if err != nil {
		err = &exit.Error{Code: exit.Config, Text: strings.ReplaceAll(err.Error(), path, original)}
	}
	return loaded, err
}

// Notice says what was left out, and is "" if nothing was.
func (s *Settings) Notice() string {
	if len(s.LeftOut) == 0 {
		return ""
	}
	return "the nodes do not get these settings: " + strings.Join(s.LeftOut, ", ") + " (see --use and --set)"
}

// environment returns the variables of a fleet whose schemas begin with prefix.
func (s *Settings) environment(prefix string) (env []string) {
	if s.database != nil {
		env = append(env, "HOLON_DATABASE_PREFIX="+prefix)
	}
	for name, value := range s.variables {
		env = append(env, name+"="+value)
	}
	return env
}

func variableOf(key string) string {
	return "HOLON_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

func misuse(format string, args ...any) error {
	return &exit.Error{Code: exit.Usage, Text: fmt.Sprintf(format, args...), Next: "holon config reference"}
}
