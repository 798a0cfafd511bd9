package loader

import (
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/pflag"
)

// AddFlags adds --config and a flag for every setting of [Config] to fs. The flags only store text, which [Load] parses. A bad value
// therefore gets the same message in a flag, a variable and the file.
func AddFlags(fs *pflag.FlagSet) {
	for _, l := range coreSchema().settings {
		v := &settingFlag{typeName: flagTypeName(l.value.Type())}
		def := formatYAML(l.value)
		if def == `""` {
			def = "empty"
		}
		f := fs.VarPF(v, l.flag, l.shortFlag, fmt.Sprintf("%s (%s, default %s)", l.help, l.envNamesText(), def))
		if v.typeName == "bool" {
			f.NoOptDefVal = "true"
		}
	}
	fs.Var(new(configFlag), "config", fmt.Sprintf(
		"configuration file; none reads no file (%s, default ./%[2]s, then ~/.config/holon/%[2]s, then /etc/holon/%[2]s)", configVariable, defaultFileName))
}

// Typed returns the setting flags that the user gave on the command line, and the value of --config. The flags must have been defined
// by [AddFlags]. Pass the results to [Load] as Sources.Flags and Sources.File.
func Typed(fs *pflag.FlagSet) (flags map[string]string, file string) {
	flags = map[string]string{}
	for _, field := range coreSchema().settings {
		if f := fs.Lookup(field.flag); f != nil && f.Changed {
			flags[field.key] = f.Value.String()
		}
	}
	if f := fs.Lookup("config"); f != nil {
		file = f.Value.String()
	}
	return flags, file
}

// coreSchema returns the index of the node's own settings, which are the only settings with flags. It is computed once, because most
// commands add these flags.
var coreSchema = sync.OnceValue(func() *schema {
	core := Default()
	sch, err := newSchema(&core, nil)
	if err != nil {
		panic(err) // cannot happen: Config is declared in this package
	}
	return sch
})

// applyFlags applies the flags in the order in which the settings are declared.
func (ld *loader) applyFlags() error {
	for key := range ld.sources.Flags {
		if field := ld.schema.byKey[key]; field == nil || field.flag == "" {
			return fmt.Errorf("configs: %q has no flag", key)
		}
	}
	for _, field := range ld.schema.settings {
		if text, ok := ld.sources.Flags[field.key]; ok {
			ld.problems.add(field.setFromText(text, Origin{Layer: FromFlag, Name: "--" + field.flag}))
		}
	}
	return nil
}

// settingFlag is a pflag.Value that stores the text of a setting's flag. The flag of a list may be repeated: -m user -m order.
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

func (v *settingFlag) Type() string { return v.typeName }

// configFlag is the pflag.Value of --config. It rejects an empty path, such as that of --config "$UNSET", which would otherwise load a
// different file.
type configFlag string

func (v *configFlag) Set(text string) error {
	if text == "" {
		return errors.New("it is empty; name a file, or use none to read no file")
	}
	*v = configFlag(text)
	return nil
}

func (v *configFlag) String() string { return string(*v) }

func (v *configFlag) Type() string { return "file" }
