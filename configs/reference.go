package configs

import (
	"fmt"
	"strings"
)

const referenceHeader = `# Every setting of a node, with its default. This file is generated, and changes nothing until you uncomment a setting.
# A flag overrides a HOLON_* variable, which overrides the file, which overrides the default.
`

// Reference writes a documented file of every setting with its default, the core's first. Each Into is read as it is,
// so it must hold the defaults. Settings are commented out, because an address that was asked for is not the same as the
// default one: a port that is taken then steps aside. An error is a mistake of a programmer.
func Reference(sections ...Section) (string, error) {
	core := Default()
	sch, err := newSchema(&core, sections)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(referenceHeader)
	if err := sch.writeReference(&b, nil); err != nil {
		return "", err
	}
	for _, n := range sch.namedSections {
		fmt.Fprintf(&b, "\n# %s\n# replace %s: %s\n# each %s needs exactly one of the groups %s\n#%s:",
			n.Help, placeholderName, groupNameRule, placeholderName, strings.Join(n.kindNames(), ", "), n.key)
		if err := n.sample.writeReference(&b, []string{n.key}); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}

// writeReference writes the settings. If they are those of a named section, open has its key, and the groups are commented out too.
func (s *schema) writeReference(b *strings.Builder, open []string) error {
	commentPrefix := strings.Repeat("#", len(open))
	for _, l := range s.settings {
		if l.secret && !l.value.IsZero() {
			return fmt.Errorf("configs: %s: a secret cannot have a default", l.key)
		}
		path := strings.Split(l.key, ".")
		groups, name := path[:len(path)-1], path[len(path)-1]
		shared := 0
		for shared < len(open) && shared < len(groups) && open[shared] == groups[shared] {
			shared++
		}
		if shared < len(groups) || len(groups) == 0 || shared < len(open) {
			b.WriteString("\n")
		}
		for depth := shared; depth < len(groups); depth++ {
			fmt.Fprintf(b, "%s%s%s:\n", strings.Repeat("  ", depth), commentPrefix, groups[depth])
		}
		open = groups
		margin := strings.Repeat("  ", len(groups))
		if isGroupList(l.value.Type()) {
			fmt.Fprintf(b, "%s# %s\n%s# a list, which only the file can set; each item has these settings:\n", margin, l.help, margin)
			if err := l.writeItemReference(b, margin); err != nil {
				return err
			}
			fmt.Fprintf(b, "%s#%s: []\n", margin, name)
			continue
		}
		fmt.Fprintf(b, "%s# %s\n%s# %s\n%s#%s: %s\n", margin, l.help, margin, l.flagAndVariables(), margin, name, formatYAML(l.value))
	}
	return nil
}

// writeItemReference lists the settings of an item with their defaults, for the reference.
func (s *setting) writeItemReference(b *strings.Builder, margin string) error {
	sch := emptySchema()
	if err := sch.addStruct("", newListItem(s.value.Type())); err != nil {
		return err
	}
	for _, field := range sch.settings {
		fmt.Fprintf(b, "%s#   %s: %s\n%s#     %s\n", margin, field.key, formatYAML(field.value), margin, field.help)
		if isGroupList(field.value.Type()) {
			if err := field.writeItemReference(b, margin+"#   "); err != nil {
				return err
			}
		}
	}
	return nil
}

// flagAndVariables is how else the setting can be given.
func (s *setting) flagAndVariables() string {
	if s.flag == "" {
		return s.variables()
	}
	return "--" + s.flag + ", " + s.variables()
}

func (s *setting) variables() string {
	if s.fileEnv == "" {
		return s.env
	}
	return s.env + ", " + s.fileEnv
}
