package configs

import (
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/pflag"
)

// AddFlags adds a flag for every setting of Config, and --config. The flags only carry text: Load gives it its
// meaning, so that a wrong value is reported in the same words wherever it was written.
func AddFlags(fs *pflag.FlagSet) {
	for _, l := range coreSchema().settings {
		v := &settingFlag{typeName: flagTypeName(l.value.Type())}
		def := formatYAML(l.value)
		if def == `""` {
			def = "empty"
		}
		f := fs.VarPF(v, l.flag, l.shortFlag, fmt.Sprintf("%s (%s, default %s)", l.help, l.variables(), def))
		if v.typeName == "bool" {
			f.NoOptDefVal = "true"
		}
	}
	fs.Var(new(configFlag), "config", fmt.Sprintf(
		"configuration file; none reads no file (%s, default ./%[2]s, then ~/.config/holon/%[2]s, then /etc/holon/%[2]s)", configVariable, defaultFileName))
}

// Typed returns the flags of AddFlags that the user typed, by key, and the file of --config, empty if not given.
func Typed(fs *pflag.FlagSet) (flags map[string]string, file string) {
	flags = map[string]string{}
	for _, l := range coreSchema().settings {
		if f := fs.Lookup(l.flag); f != nil && f.Changed {
			flags[l.key] = f.Value.String()
		}
	}
	if f := fs.Lookup("config"); f != nil {
		file = f.Value.String()
	}
	return flags, file
}

// coreSchema are the settings that have flags, with their defaults. They are found once, because most verbs have these flags.
var coreSchema = sync.OnceValue(func() *schema {
	core := Default()
	sch, err := newSchema(&core, nil)
	if err != nil {
		panic(err) // impossible: Config is written in this package
	}
	return sch
})

// applyFlags sets what the command line says, in the order of settings.
func (ld *loader) applyFlags() error {
	for key := range ld.sources.Flags {
		if l := ld.schema.byKey[key]; l == nil || l.flag == "" {
			return fmt.Errorf("configs: %q has no flag", key)
		}
	}
	for _, l := range ld.schema.settings {
		if text, ok := ld.sources.Flags[l.key]; ok {
			ld.problems.add(l.setFromText(text, Origin{Layer: FromFlag, Name: "--" + l.flag}))
		}
	}
	return nil
}

// settingFlag is what follows a flag. A list may be given in several parts: -m user -m order.
type settingFlag struct {
	text     string
	typeName string
	isSet    bool
}

func (v *settingFlag) Set(text string) error {
	if v.typeName == "list" && v.isSet {
		text = v.text + "," + text
	}
	v.text, v.isSet = text, true
	return nil
}

func (v *settingFlag) String() string { return v.text }
func (v *settingFlag) Type() string   { return v.typeName }

// configFlag refuses an empty path, which is what --config "$UNSET" makes: searching for another file then is not what
// anybody meant.
type configFlag string

func (v *configFlag) Set(text string) error {
	if text == "" {
		return errors.New("it is empty; name a file, or use none to read no file")
	}
	*v = configFlag(text)
	return nil
}

func (v *configFlag) String() string { return string(*v) }
func (v *configFlag) Type() string   { return "file" }
