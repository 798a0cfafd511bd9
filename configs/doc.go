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
//   - secret:"true" masks the value in all output. The setting's variable with the suffix _FILE can then name a file that holds the value.
//   - secret:"optional" does the same, but holon new deploy mounts no file for the setting.
//
// A field may be a string, bool, signed integer, float64, time.Duration, [Bytes] or []string, or any type that implements
// encoding.TextMarshaler and encoding.TextUnmarshaler. A nested struct is a group of settings. A slice of structs is a list of groups,
// which only the file can set.
//
// A setting's variable and flag follow from its key. The key http.addr in the file is the variable HOLON_HTTP_ADDR and the flag
// --http-addr. Only the node's own settings have flags.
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
//
// The variables PORT and DATABASE_URL count only if the setting platform_variables is true, so that an existing program never switches
// to another database by accident. The cost is one more setting on the hosting platforms that set them.
package configs
