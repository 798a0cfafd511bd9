package configs

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
)

// Sources is everything Load looks at. It reads no environment, flag or working directory by itself.
type Sources struct {
	// Flags holds the text of the flags the user typed, by key; see Typed.
	Flags map[string]string
	// Env is the environment in the form of os.Environ. It also says where the user's own file would be.
	Env []string
	// KnownEnv names HOLON_* variables that are no settings and mean something elsewhere, such as to client commands.
	KnownEnv []string
	// File is what --config said: a path, or "none" for no file. Empty leaves it to HOLON_CONFIG and the search.
	File string
	// Dir is where relative paths start; empty means the working directory.
	Dir string
	// Later are settings that only later releases know, as Known names them, with the release. Where the user has set one it is
	// warned of and passed over.
	Later map[string]string
	// Absent are groups that other programs have and this one lacks, as Known names them, each with the hint for a user who sets it.
	Absent map[string]string
	// Etc is the folder of the system's configuration; empty means /etc.
	Etc string
}

// Loaded is the settings a node starts with.
type Loaded struct {
	Config Config
	// File is the path that was read, as the user would type it, or empty.
	File string
	// Warnings are sentences worth a line in the log.
	Warnings []string

	schema *schema
}

// Load puts the layers together, writes the sections' settings where their Into points, and validates all of it
// against the given valid module names. What the user got wrong comes back as one error that joins an *Error for each
// fault; a Loaded then comes with it that holds what was understood, fit to be shown and not to be run. Any other
// error is a mistake in the calling program, and Loaded is nil.
//
// Validation waits until everything the user said was understood: next to a mistyped key it would complain of values
// that nobody meant.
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
	decodeFile(ld, src)
	l.Warnings = ld.applyEnv()
	l.Warnings = append(l.Warnings, ld.warnings...)
	if err := ld.applyFlags(); err != nil {
		return nil, err
	}
	for _, n := range sch.namedSections {
		n.removeUnsetGroups(sch)
	}
	// Load uses neither the network interfaces nor DNS, so the node resolves the other forms of listen.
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

// loader is the state of one call of Load. It applies the variables and flags to the settings, and collects the problems of all layers.
type loader struct {
	schema   *schema
	sources  Sources
	problems problemList
	warnings []string
	// skippedKeys are the keys that the user has set, but that only a later release has.
	skippedKeys []string
}

// Origin tells where the value of key came from. For a group it is where the user first gave it. A key that does not exist has the zero
// Origin, the default.
func (l *Loaded) Origin(key string) Origin {
	if s := l.schema.byKey[key]; s != nil {
		return s.origin
	}
	return l.schema.groupOrigins[key]
}

// ListenOn sets what Listen stands for, once the address is known. The host of gossip.addr and node.addr becomes bind, and advertise becomes
// public unless that is a wildcard. Settings that the user has set keep their values.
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

// Entry is one setting as `config show --source` lists it.
type Entry struct {
	Key string
	// Value is the value as one would write it in the file, or *** for a secret that is set.
	Value string
	// Source says where the value came from: "default", "file holon.yaml:3:9", "env HOLON_X" or "flag --x".
	Source string
	// Env is the variable and Flag the flag, with its dashes, that set it; sections have no flags.
	Env, Flag string
	// Help is the sentence of the help tag.
	Help   string
	Secret bool
	// Optional marks a secret that most deployments do without: it is tagged secret:"optional".
	Optional bool
}

// Entries lists every setting: those of Config, then each section, in the order in which their structs declare them.
func (l *Loaded) Entries() []Entry {
	entries := make([]Entry, 0, len(l.schema.settings))
	for _, s := range l.schema.settings {
		e := Entry{
			Key: s.key, Value: HideSecrets(formatYAML(s.value)), Source: s.origin.String(),
			Env: s.env, Help: s.help, Secret: s.secret, Optional: s.optional,
		}
		if s.flag != "" {
			e.Flag = "--" + s.flag
		}
		if s.secret && !s.value.IsZero() {
			e.Value = secretMask
		}
		entries = append(entries, e)
	}
	return entries
}

// Layer is one of the places a value can come from; a greater one wins over a lesser.
type Layer uint8

// The layers, weakest first.
const (
	FromDefault Layer = iota
	FromFile
	FromEnv
	FromFlag
)

// Origin is where a value came from. The zero Origin is the built-in default.
type Origin struct {
	Layer Layer
	// Name is the path of the file as the user would type it, the variable, or the flag with its dashes.
	Name string
	// Line and Column count from 1, in characters, and are 0 outside files or for a file as a whole.
	Line, Column int
	// File is the file that a variable such as HOLON_DATABASE_FILE names, and empty for any other origin. See ReadSecretFile.
	File string

	parentLine int // the line of the key that holds this one, 0 at the top
}

// String says the origin as `config show --source` does: default, file holon.yaml:3:9, env HOLON_X, flag --x.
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
	default:
		return "default"
	}
}

// position is the form that editors and terminals turn into a link.
func (o Origin) position() string {
	if o.Line == 0 {
		return o.Name
	}
	return fmt.Sprintf("%s:%d:%d", o.Name, o.Line, o.Column)
}
