package loader

import (
	"fmt"
	"strings"
)

const referenceHeader = `# Every setting of a node, with its default. This file is generated, and changes nothing until you uncomment a setting.
# A flag overrides a HOLON_* variable, which overrides the file, which overrides the default.
`

// Reference returns a configuration file that documents every setting with its default. The settings of [Config] come first. The
// struct in each [Section] must hold its defaults. An error is a bug in the calling program.
//
// The settings are commented out, because setting an address is not the same as leaving the default. A node picks another port if a
// default port is in use, but not if the user has set that port.
func Reference(sections ...Section) (string, error) {
	core := Default()
	sch, err := newSchema(&core, sections)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(referenceHeader)
	if err := sch.writeDocumentedYAML(&b, nil); err != nil {
		return "", err
	}
	for _, n := range sch.namedSections {
		fmt.Fprintf(&b, "\n# %s\n# replace %s: %s\n# each %s needs exactly one of the groups %s\n#%s:",
			n.Help, placeholderName, groupNameRule, placeholderName, strings.Join(n.kindNames(), ", "), n.key)
		if err := n.sample.writeDocumentedYAML(&b, []string{n.key}); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}

// writeDocumentedYAML writes each setting as commented-out YAML, with its help text and default. The argument openKeys is nil, or
// holds a top-level key that the caller has already written, such as "outlets". Below such a key, the parent keys of the settings are
// commented out too.
func (s *schema) writeDocumentedYAML(b *strings.Builder, openKeys []string) error {
	commentPrefix := strings.Repeat("#", len(openKeys))
	for _, field := range s.settings {
		if field.secret && !field.value.IsZero() {
			return fmt.Errorf("configs: %s: a secret cannot have a default", field.key)
		}
		path := strings.Split(field.key, ".")
		groups, name := path[:len(path)-1], path[len(path)-1]
		shared := 0
		for shared < len(openKeys) && shared < len(groups) && openKeys[shared] == groups[shared] {
			shared++
		}
		if shared < len(groups) || len(groups) == 0 || shared < len(openKeys) {
			b.WriteString("\n")
		}
		for depth := shared; depth < len(groups); depth++ {
			fmt.Fprintf(b, "%s%s%s:\n", strings.Repeat("  ", depth), commentPrefix, groups[depth])
		}
		openKeys = groups
		margin := strings.Repeat("  ", len(groups))
		if isStructSlice(field.value.Type()) {
			fmt.Fprintf(b, "%s# %s\n%s# a list, which only the file can set; each item has these settings:\n", margin, field.help, margin)
			if err := field.writeListItemDocs(b, margin); err != nil {
				return err
			}
			fmt.Fprintf(b, "%s#%s: []\n", margin, name)
			continue
		}
		fmt.Fprintf(b, "%s# %s\n%s# %s\n%s#%s: %s\n", margin, field.help, margin, field.flagAndEnvNamesText(), margin, name, formatYAML(field.value))
	}
	return nil
}

// writeListItemDocs documents a setting that is a list of structs. It writes each field of an item with its help text and default.
func (s *setting) writeListItemDocs(b *strings.Builder, margin string) error {
	sch := emptySchema()
	if err := sch.addStruct("", newListItem(s.value.Type())); err != nil {
		return err
	}
	for _, field := range sch.settings {
		fmt.Fprintf(b, "%s#   %s: %s\n%s#     %s\n", margin, field.key, formatYAML(field.value), margin, field.help)
		if isStructSlice(field.value.Type()) {
			if err := field.writeListItemDocs(b, margin+"#   "); err != nil {
				return err
			}
		}
	}
	return nil
}

// flagAndEnvNamesText lists the setting's flag and environment variables, such as "--http-addr, HOLON_HTTP_ADDR".
func (s *setting) flagAndEnvNamesText() string {
	if s.flag == "" {
		return s.envNamesText()
	}
	return "--" + s.flag + ", " + s.envNamesText()
}

func (s *setting) envNamesText() string {
	if s.fileEnv == "" {
		return s.env
	}
	return s.env + ", " + s.fileEnv
}
