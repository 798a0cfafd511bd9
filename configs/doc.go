// Package configs loads and validates the settings of a node and of its modules.
//
// A flag overrides a HOLON_* variable, which overrides the YAML file, which overrides the default. An unknown key or a bad value is an
// [Error] that shows where it was set.
//
// # Declare a module's settings
//
// A module declares its settings as a struct, and returns a pointer to the defaults from modules.Module.Settings:
//
//	type Settings struct {
//		Bank    string        `yaml:"bank" help:"URL of the bank"`
//		Timeout time.Duration `yaml:"timeout" help:"time limit for one payment; 1s to 1m"`
//		APIKey  string        `yaml:"api_key" secret:"true" help:"key for the bank's API"`
//	}
//
//	func (s *Settings) Validate() error {
//		return configs.Between("timeout", s.Timeout, time.Second, time.Minute)
//	}
//
// The Validate method is optional. [Invalid], [Between], [OneOf] and [Address] make its errors.
//
// These tags describe a field:
//   - yaml is the setting's name. It is required.
//   - help is the description that every listing of settings shows. It is required, except on a nested struct.
//   - secret:"true" masks the value in all output, and lets the value come from a file (see "Secrets from files" below).
//   - secret:"optional" does the same, but holon new deploy mounts no file for the setting.
//
// A field may be a string, bool, signed integer, float64, time.Duration, [Bytes] or []string, or any type that implements
// encoding.TextMarshaler and encoding.TextUnmarshaler. A nested struct is a group of settings. A slice of structs is a list of groups,
// which only the file can set.
//
// # Names and values
//
// A setting's variable and flag follow from its name. The setting http.addr in the file is the variable HOLON_HTTP_ADDR and the flag
// --http-addr. Only the node's own settings have flags. A dash in a module's name becomes an underscore, so gift-card.limit is
// HOLON_GIFT_CARD_LIMIT.
//
// A word from a fixed set, such as a log level, may be written in any case. A path is used as it is written, and a path with ~ or ${NAME}
// causes a warning.
//
// An unknown setting is an error that shows its place and the likely name. Two cases cause only a warning: a HOLON_* variable that
// resembles no setting, and after a rollback, a setting that only the later release knows.
//
// # Anchors, aliases and merges
//
// YAML anchors, aliases and merges work everywhere in the file. No settings are read from a top-level name that begins with "x-". An
// anchor must come before its aliases, and the name of a setting cannot have an anchor. In "<<: [*a, *b]", a takes precedence. An error
// in a shared group names the setting, such as gateway.routes[1].timeout, and the line where the value is written.
//
// # Secrets from files
//
// The variable of a secret, with the suffix _FILE, names a text file that holds the secret. [ReadSecretFile] describes how the file is
// read.
//   - It is an error if both variables have a value, or if the file is missing, empty or unreadable.
//   - A list has one item on each line, or commas between its items. A secret inside the items of a list has no variable.
//   - Blanks around a database address, a join token or the cluster secret are ignored. Blanks in a password or in a module's text count.
//   - A line end at the end of the plain variable is dropped too. Only a module's text keeps the line end, with a warning, because the
//     line end may be part of a private key.
//   - If a module has its own setting password_file, the variable that ends in PASSWORD_FILE sets that setting.
//
// # Outlets and inlets
//
// Only a program with brokers has the sections outlets and inlets. Each section may have 100 entries. Variables can complete an entry of
// the file, or give a whole entry. An empty variable creates no entry. An unknown variable that begins with HOLON_OUTLETS_ or
// HOLON_INLETS_ is an error.
//
// A setting such as password_file names a file. Only the nodes that run one of the entry's modules read that file, and so does "holon
// config validate", which opens no connection. In contrast, every command reads the file that a secret's _FILE variable names.
//
// # Variables of hosting platforms
//
// The variables PORT and DATABASE_URL count only if the setting platform_variables is true, so that an existing program never switches to
// another database by accident. The cost is one more setting on the hosting platforms that set them.
//   - PORT sets http.addr to that port on all interfaces, unless the user has set http.addr. Container images set HOLON_HTTP_ADDR to
//     :8080 or 0.0.0.0:8080, so these two values do not count as the user's.
//   - DATABASE_URL sets database, unless the user has set database.
//
// A node warns if one of these variables is set and the node uses another port or database. An explicit "platform_variables: false"
// silences the warning.
//
// Kubernetes and "docker run --link" set variables such as HOLON_PORT and HOLON_MAIL_SERVICE_HOST for services named holon and
// holon-mail. [Load] recognises these variables by their values and ignores them without a warning, even if a module has a setting of
// that name.
//
// # Load the settings
//
// Package cmd calls the rest of this package; a module does not need it. [Load] reads [Sources] into [Config], which holds the node's own
// settings, and into one [Section] for each module. In a [Named] section, such as outlets, the user chooses the names of the groups.
// [AddFlags] defines the flags, and [Reference] generates a file that documents every setting.
//
// Load first indexes the structs (schema.go). It then applies the file (yaml_parser.go, yaml_decoder.go), the variables (env.go) and
// the flags (flags.go), and validates the result (validation.go). The folder examples has configuration and deployment files to copy.
//
// This package reads the variables itself, with the same code as the flags and the file. That code is needed anyway, to report unknown
// settings and for "holon config show". A library would add a second set of rules for names and error messages.
package configs
