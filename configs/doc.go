// Package configs has what a module needs to declare and validate its own settings.
//
// A flag overrides a HOLON_* variable, which overrides the YAML file, which overrides the default. An unknown key or a bad value stops
// the start, with an error that shows where it was set.
//
// # Declare a module's settings
//
// A module declares its settings as a struct, as docs/modules.md shows:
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
// The Validate method is optional. [Invalid], [Between], [OneOf] and [Address] make its errors. [Item] names an item of a list.
//
// These tags describe a field:
//   - yaml is the setting's name. It is required.
//   - help is the description that every listing of settings shows. It is required, except on a nested struct.
//   - secret:"true" masks the value in all output, and lets the value come from a file.
//   - secret:"optional" does the same, but holon new deploy mounts a file for the setting only if it is set.
//
// A field may be a string, bool, signed integer, float64, time.Duration, [Bytes], [AutoBool] or []string, or any type that implements
// encoding.TextMarshaler and encoding.TextUnmarshaler. A nested struct is a group of settings. A slice of structs is a list of groups,
// which only the file can set.
//
// docs/reference/settings.md has the rules for names, variables, secrets and YAML. The folder examples has configuration and deployment
// files to copy.
package configs
