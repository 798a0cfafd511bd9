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
	"holon/configs/runtime/loader"
	"holon/configs/runtime/settingtext"
	"holon/modules/runtime/db/postgres"
)

// The help texts of the flags --config, --set and --use, which configure the nodes of a temporary cluster.
const (
	ConfigFlagHelp = "configuration file for the nodes; its addresses, data dir, cluster, database, brokers, backup, TLS and mail server are ignored (default: none)"
	SetFlagHelp    = "a setting of all nodes, as key=value; it may name a database, a broker or a backup"
	UseFlagHelp    = "parts of --config to use although they name external systems: database, outlets, inlets, backup or mail"
)

const (
	// configFile is the name of the nodes' configuration file in the cluster's temporary folder.
	configFile = "holon.yaml"
	anyPort    = "127.0.0.1:0"
)

var (
	// externalSettings are the module settings that name an external server or a certificate. A temporary cluster clears them, even if
	// the program's code has set them as defaults.
	externalSettings = []string{
		"gateway.tls.cert_file", "gateway.tls.key_file", "gateway.acme.hosts", "gateway.acme.eab_key_id", "gateway.acme.eab_hmac_key",
		"gateway.acme.eab_hmac_key_file",
	}
	// keysByUsePart maps each value of the flag --use to the settings that it enables. Without the flag, a temporary cluster ignores
	// these settings, because they reach external systems.
	keysByUsePart = map[string][]string{
		"database": {"database", "database_modules", "database_connections", "database_timeout"},
		"outlets":  {"outlets"}, "inlets": {"inlets"}, "backup": {"backup"}, "mail": {"smtp", "mail_server"},
	}
	// fleetOwnedSettings are the settings that the user may not change with --set. The temporary cluster chooses them itself, to stay
	// isolated from any other cluster.
	fleetOwnedSettings = []string{"name", "modules", "join", "listen", "advertise", "data.dir", "admin.addr", "health.addr", "node.addr", "node.advertise_port",
		"gossip.addr", "gossip.advertise_port", "database_prefix", "platform_variables"}
	// nodeVariablePrefixes match the environment variables that the nodes of a temporary cluster must not inherit. They belong to
	// holon, OpenTelemetry, hosting platforms and systemd, and would change how a node behaves.
	nodeVariablePrefixes = []string{"HOLON_", "OTEL_", "DATABASE_URL=", "PORT=", "NOTIFY_SOCKET=", "LISTEN_FDS=", "LISTEN_FDNAMES=", "LISTEN_PID=",
		"WATCHDOG_USEC=", "WATCHDOG_PID=", "JOURNAL_STREAM=", "STATE_DIRECTORY=", "CREDENTIALS_DIRECTORY="}
)

// SettingsSources are the inputs for the settings of a temporary cluster. The field Set has the highest precedence, then Defaults,
// then File.
type SettingsSources struct {
	// File is the path of a configuration file. The values "" and "none" mean no file. The file's settings for an external system,
	// such as "database", apply only if the field Use lists that system.
	File string
	Use  []string
	// Defaults maps setting keys to values that a command such as "holon chaos" chooses. The user can override them only with the flag
	// --set.
	Defaults map[string]string
	// Set holds the values of --set, each of the form key=value.
	Set []string
}

// Settings are the validated settings for all nodes of a temporary cluster. Several clusters may share them.
type Settings struct {
	// OmittedKeys are the configured settings that are withheld from the nodes, because they could reach external systems.
	OmittedKeys []string
	// RedactedSet holds the key=value arguments of --set, with *** for the value of each secret.
	RedactedSet []string

	configYAML []byte
	// variables are the environment variables that override configYAML, by name.
	variables map[string]string
	// httpAddr is the gateway's address for the first start. scheme is "http" or "https".
	httpAddr, scheme string
	// database is nil if the modules use SQLite.
	database *postgres.Config
}

// LoadSettings reads and validates the settings for the nodes of a temporary cluster.
func LoadSettings(p program.Program, sources SettingsSources) (*Settings, error) {
	var usedKeys []string
	for _, part := range sources.Use {
		if keysByUsePart[part] == nil {
			return nil, usageError("--use %s: use one of %s", part, strings.Join(slices.Sorted(maps.Keys(keysByUsePart)), ", "))
		}
		usedKeys = append(usedKeys, keysByUsePart[part]...)
	}
	s := &Settings{scheme: "http"}
	s.variables = map[string]string{"HOLON_LOG_FORMAT": "text", "HOLON_HTTP_ADDR": anyPort, "HOLON_PLATFORM_VARIABLES": "false"}
	s.variables[settings.DevelopmentVariable] = "true"
	if sources.File != "" && sources.File != "none" {
		if err := s.readConfigFile(p, sources.File, usedKeys); err != nil {
			return nil, err
		}
	} else if len(usedKeys) > 0 {
		return nil, usageError("--use names a part of a configuration file: add --config FILE, or name the setting with --set")
	}
	fromFile, err := s.loadForValidation(p, sources.File)
	if fromFile == nil {
		return nil, err
	}
	for _, e := range fromFile.Entries() {
		if slices.Contains(externalSettings, e.Key) && !slices.Contains(usedKeys, e.Key) && e.Value != `""` && e.Value != "[]" {
			s.variables[e.Env], s.OmittedKeys = "", append(s.OmittedKeys, e.Key)
		}
	}
	for key, value := range sources.Defaults {
		s.variables[envNameForSetting(key)] = value
	}
	return s, s.applySetFlags(p, sources)
}

// applySetFlags applies the key=value arguments of --set, and validates the resulting settings.
func (s *Settings) applySetFlags(p program.Program, sources SettingsSources) error {
	var keys, knownKeys []string
	for _, text := range sources.Set {
		key, value, ok := strings.Cut(text, "=")
		switch {
		case !ok:
			return usageError("--set takes key=value, such as delivery.timeout=5s") // the text is not shown, because it may be a secret
		case slices.Contains(fleetOwnedSettings, key):
			return usageError("--set %s: chaos chooses this setting itself; leave it out", key)
		}
		s.variables[envNameForSetting(key)], keys = value, append(keys, key)
	}
	loaded, err := s.loadForValidation(p, sources.File)
	if loaded == nil {
		return err
	}
	s.RedactedSet = slices.Clone(sources.Set)
	for _, e := range loaded.Entries() {
		knownKeys = append(knownKeys, e.Key)
		for i, key := range keys {
			if e.Secret && key == e.Key {
				s.RedactedSet[i] = key + "=***"
			}
		}
		if e.Key == "gateway.tls.cert_file" && e.Value != `""` {
			s.scheme = "https"
		}
	}
	for _, key := range keys {
		if suggestion := settingtext.Nearest(key, knownKeys); !slices.Contains(knownKeys, key) && suggestion != "" {
			return usageError("--set %s: unknown setting (did you mean %s?)", key, suggestion)
		} else if !slices.Contains(knownKeys, key) {
			return usageError("--set %s: unknown setting", key)
		}
	}
	if err != nil {
		return err
	}
	s.httpAddr = loaded.Config.HTTP.Addr
	if loaded.Config.Database != "" {
		database, err := postgres.Parse(loaded.Config.Database)
		if err != nil {
			return &exit.Error{Code: exit.Config, Text: "database: " + err.Error()}
		}
		s.database = &database
	}
	return nil
}

// loadForValidation validates the settings by loading them in the same way as a node. If a setting is invalid, it returns both a result and
// an error. Error messages name the user's own file, originalPath, instead of its temporary copy. Both files have the same line
// numbers.
func (s *Settings) loadForValidation(p program.Program, originalPath string) (*settings.Settings, error) {
	dir, err := os.MkdirTemp("", p.Name+"-settings-")
	if err != nil {
		return nil, fmt.Errorf("make a temporary folder: %w", err)
	}
	defer func() { _ = os.RemoveAll(dir) }() // the folder is temporary
	path := filepath.Join(dir, configFile)
	if err := os.WriteFile(path, s.configYAML, 0o600); err != nil {
		return nil, err
	}
	loaded, err := settings.LoadFrom(p, loader.Sources{File: path, Env: s.toEnvVariables(""), Flags: map[string]string{"data.dir": dir}})
	if err != nil {
		err = &exit.Error{Code: exit.Config, Text: strings.ReplaceAll(err.Error(), path, originalPath)}
	}
	return loaded, err
}

// OmittedSettingsMessage returns a message that lists the configured settings that are withheld from the nodes, or "" if there are none.
func (s *Settings) OmittedSettingsMessage() string {
	if len(s.OmittedKeys) == 0 {
		return ""
	}
	return "the nodes do not get these settings: " + strings.Join(s.OmittedKeys, ", ") + " (see --use and --set)"
}

// toEnvVariables returns the settings as environment variables. The argument schemaPrefix begins the name of each PostgreSQL schema of the
// cluster.
func (s *Settings) toEnvVariables(schemaPrefix string) (env []string) {
	if s.database != nil {
		env = append(env, "HOLON_DATABASE_PREFIX="+schemaPrefix)
	}
	for name, value := range s.variables {
		env = append(env, name+"="+value)
	}
	return env
}

// envNameForSetting returns the name of the environment variable for a setting's key.
func envNameForSetting(key string) string {
	return "HOLON_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

func usageError(format string, args ...any) error {
	return &exit.Error{Code: exit.Usage, Text: fmt.Sprintf(format, args...), Next: "holon config reference"}
}
