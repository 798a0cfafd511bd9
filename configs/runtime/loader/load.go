package loader

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"holon/configs/runtime/redact"
)

// Sources holds the inputs of [Load]. Load does not read the process's environment or arguments by itself.
type Sources struct {
	// Flags maps the key of a setting to the text of its flag. It has only the flags that the user typed; see [Typed].
	Flags map[string]string
	// Program maps the key of a setting to the text that the program's own code gives it. These values override all others.
	Program map[string]string
	// Env is the environment, in the form of os.Environ. HOME and XDG_CONFIG_HOME in it locate the user's configuration file.
	Env []string
	// KnownEnv lists HOLON_* variables that are not settings but have another use. Load does not report them as unknown.
	KnownEnv []string
	// File is the value of --config: a path, or "none" for no file. If it is empty, Load uses HOLON_CONFIG or searches the usual
	// places.
	File string
	// Dir is the base of relative paths to configuration and secret files. Empty means the working directory.
	Dir string
	// Later lists the settings that only newer releases have, so that a rollback needs no change to the configuration. Load ignores
	// such a setting with a warning, instead of rejecting it as unknown. The map gives the release for each key, and the keys have the
	// form that [Loaded.Known] returns.
	Later map[string]string
	// Absent maps the key of a feature that this program lacks, such as outlets[].kafka, to a hint. The hint is shown to a user who
	// configures that feature. The keys have the form that [Loaded.Known] returns.
	Absent map[string]string
	// Etc is the folder of the system's configuration. Empty means /etc.
	Etc string
}

// Loaded is the result of [Load]: the node's settings, and where each value came from.
type Loaded struct {
	Config Config
	// File is the path of the configuration file that was read, as the user would type it. It is empty if no file was read.
	File string
	// Warnings describe likely mistakes that do not prevent a start. The caller should log them.
	Warnings []string
	// IgnoresDatabaseURL is true if the variable DATABASE_URL is set, but neither the setting database nor platform_variables.
	IgnoresDatabaseURL bool

	schema *schema
	// fileBody is the parsed configuration file, and fileErr joins the mistakes that kept a part of it from being read.
	fileBody ast.Node
	fileErr  error
}

// Load reads and validates the settings of a node and of its modules. It applies the file, the environment variables and the flags, in
// this order. Each module's values are written to the struct in its [Section]. The argument modules lists the valid module names.
//
// If the user made mistakes, the error joins one *[Error] for each mistake. The result then still holds the values that could be read.
// Show these values, but do not run a node with them. Any other error is a bug in the calling program, and comes with a nil result.
//
// Validation runs only if all input could be parsed. After a mistyped key, it would report values that the user never intended.
func Load(s Sources, modules []string, sections ...Section) (*Loaded, error) {
	l := &Loaded{Config: Default()}
	sch, err := newSchema(&l.Config, sections)
	if err != nil {
		return nil, err
	}
	l.schema = sch
	ld := &loader{schema: sch, sources: s}

	path, text, e := s.readConfigFile()
	ld.problems.add(e)
	l.File = path
	src := newConfigFile(path, text)
	l.fileBody = decodeFile(ld, src)
	l.fileErr = ld.problems.join()
	l.Warnings = ld.applyEnv()
	l.Warnings = append(l.Warnings, ld.warnings...)
	if err := ld.applyFlags(); err != nil {
		return nil, err
	}
	ld.applyProgramValues()
	for _, n := range sch.namedSections {
		n.removeUnsetGroups(sch)
	}
	// If the setting "listen" is an IP address, apply it now. Other values, such as a host name, are resolved when the node starts,
	// because Load does not use the network.
	if ip, err := netip.ParseAddr(l.Config.Listen); err == nil {
		l.ListenOn(ip, ip)
	}
	l.applyPlatformVariables(s)
	l.Warnings = append(l.Warnings, sch.unexpandedPathWarnings()...)
	if len(ld.problems.errs) == 0 {
		v := validator{schema: sch, skippedKeys: ld.skippedKeys, problems: &ld.problems}
		v.validate(&l.Config, modules, sections)
	}
	printer := excerptPrinter{lines: src.lines, schema: sch}
	for _, e := range ld.problems.errs {
		e.Excerpt = printer.excerpt(e.Origin)
		if e.Origin.Layer == FromFile {
			e.Hint = cmp.Or(printer.syntaxHint(e.Origin.Line), e.Hint)
		}
	}
	return l, ld.problems.join()
}

// loader holds the state of one call of Load. It applies environment variables and flags, and collects the mistakes in them and in the
// file.
type loader struct {
	schema   *schema
	sources  Sources
	problems problemList
	warnings []string
	// skippedKeys are the keys that the user has set, but that are ignored because only a newer release has them.
	skippedKeys []string
}

// applyProgramValues applies Sources.Program.
func (ld *loader) applyProgramValues() {
	for _, key := range slices.Sorted(maps.Keys(ld.sources.Program)) {
		from := Origin{Layer: FromProgram, Name: key}
		if n, parts := ld.schema.namedSectionForKey(key), strings.Split(key, "."); n != nil && len(parts) > 2 {
			ld.problems.add(n.ensureGroup(ld.schema, parts[1], from))
		}
		if field := ld.schema.byKey[key]; field != nil {
			ld.problems.add(field.setFromText(ld.sources.Program[key], from))
		} else {
			ld.problems.add(&Error{Origin: from, Key: key, Message: "unknown setting " + strconv.Quote(key), Next: "holon config reference"})
		}
	}
}

// Origin returns the file position, variable or flag that set a key. For a parent key such as http, it returns where the user first
// set that parent. For an unknown key it returns the zero Origin, which stands for the default.
func (l *Loaded) Origin(key string) Origin {
	if s := l.schema.byKey[key]; s != nil {
		return s.origin
	}
	return l.schema.groupOrigins[key]
}

// FileWithout returns a copy of the configuration file that lacks the given settings, and all comments and anchors. It fails if
// the file has an unknown key or a malformed value, but not if only validation has failed.
func (l *Loaded) FileWithout(keys ...string) ([]byte, error) {
	if l.fileErr != nil {
		return nil, l.fileErr
	}
	return []byte(fileExporter{l.schema, keys}.formatGroup("", l.fileBody) + "\n"), nil
}

// ListenOn sets the addresses for traffic between nodes. Call it after resolving Config.Listen to IP addresses. The node listens for
// gossip and calls on the first address. It advertises the second address to other nodes, unless that address is a wildcard. Settings
// that the user has set keep their values.
func (l *Loaded) ListenOn(bind, public netip.Addr) {
	c, from := &l.Config, l.Origin("listen")
	for key, addr := range map[string]*string{"gossip.addr": &c.Gossip.Addr, "node.addr": &c.Node.Addr} {
		if _, port, err := net.SplitHostPort(*addr); err == nil && l.Origin(key).Layer == FromDefault {
			*addr = net.JoinHostPort(bind.String(), port)
			l.schema.byKey[key].origin = from
		}
	}
	if c.Advertise == "" && !public.IsUnspecified() {
		c.Advertise = public.String()
		l.schema.byKey["advertise"].origin = from
	}
}

// Entry describes one setting, as `config show --source` lists it.
type Entry struct {
	Key string
	// Value is the value in the syntax of the file. It is *** for a secret that is set.
	Value string
	// Source is where the value came from: "default", "file holon.yaml:3:9", "env HOLON_X" or "flag --x".
	Source string
	// Env is the setting's environment variable. Flag is its flag, with the dashes. A module's settings have no flags.
	Env, Flag string
	// Help is the setting's description, from the struct tag "help".
	Help   string
	Secret bool
	// Optional is true for a secret that most deployments do not need. Such a setting has the struct tag secret:"optional".
	Optional bool
}

// Entries returns every setting with its value, in the order of declaration. The node's settings come first, then the modules'
// settings.
func (l *Loaded) Entries() []Entry {
	entries := make([]Entry, 0, len(l.schema.settings))
	for _, s := range l.schema.settings {
		e := Entry{
			Key: s.key, Value: redact.Secrets(formatYAML(s.value)), Source: s.origin.String(),
			Env: s.env, Help: s.help, Secret: s.secret, Optional: s.optional,
		}
		if s.flag != "" {
			e.Flag = "--" + s.flag
		}
		if s.secret && !s.value.IsZero() {
			e.Value = redact.Mask
		}
		entries = append(entries, e)
	}
	return entries
}

// Layer says what supplied a setting's value: the default, the file, a variable, a flag or the program's code. A greater Layer overrides a lesser one.
type Layer uint8

// The possible sources of a setting's value, from the lowest precedence to the highest.
const (
	FromDefault Layer = iota
	FromFile
	FromEnv
	FromFlag
	FromProgram
)

// Origin is where a value came from. The zero Origin is the built-in default.
type Origin struct {
	Layer Layer
	// Name is the path of the file as the user would type it, the name of the variable, or the flag with its dashes.
	Name string
	// Line and Column are the position in the configuration file. They count from 1, and Column counts characters. Both are 0 for a
	// variable, a flag, or the file as a whole.
	Line, Column int
	// File is the file from which a secret was read, if a variable such as HOLON_DATABASE_FILE named that file. Otherwise it is empty.
	File string

	parentLine int // the line of the enclosing key, or 0 at the top level
}

// String formats the origin as `config show --source` does: default, file holon.yaml:3:9, env HOLON_X or flag --x.
func (o Origin) String() string {
	switch o.Layer {
	case FromFile:
		return "file " + o.position()
	case FromEnv:
		if o.File != "" {
			return "env " + o.Name + " (" + o.File + ")"
		}
		return "env " + o.Name
	case FromFlag:
		return "flag " + o.Name
	case FromProgram:
		return "the program's code"
	default:
		return "default"
	}
}

// position returns file:line:column, which editors and terminals turn into a link.
func (o Origin) position() string {
	if o.Line == 0 {
		return o.Name
	}
	return fmt.Sprintf("%s:%d:%d", o.Name, o.Line, o.Column)
}
