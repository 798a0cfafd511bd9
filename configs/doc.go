// Package configs loads a node's settings. The author of a module needs only the tags below, [Invalid] for a Validate method, and [Bytes]:
// see modules.Module.Settings. The other names are the kernel's.
//
// The loader takes each setting from the first place that has it (flag, HOLON_* variable, file, default), and refuses what it does not
// understand. It knows no module: a module declares a struct of its settings, and the kernel passes it in as a Section under the module's
// name.
//
// A setting is a field of a struct with two tags, yaml:"addr" for its name and help:"..." for the sentence that every
// listing of settings shows. A third, secret:"true", keeps its value out of every output and lets a variable
// with _FILE at its end name a file that has the value. secret:"optional" does the same, but new deploy mounts no file for it.
//
// A setting's type is string, bool, an int type, float64, time.Duration, Bytes, []string, any type that reads and writes itself as text, a struct of
// further settings, or a slice of such structs, which only a file can give. From the path of names follows what the setting is called everywhere: http.addr in the file is
// HOLON_HTTP_ADDR in the environment and, for the node's own settings, --http-addr on the command line.
//
// The kernel's sections outlets and inlets are [Named]: the user names their groups.
package configs
