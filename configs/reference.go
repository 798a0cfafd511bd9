package configs

import (
	"fmt"
	"strings"
)

const referenceHead = `# Every setting of a node, with its default. This file is generated, and changes nothing until you uncomment a setting.
# A flag overrides a HOLON_* variable, which overrides the file, which overrides the default.
`

// Reference writes a documented file of every setting with its default, the core's first. Each Into is read as it is,
// so it must hold the defaults. Settings are commented out, because an address that was asked for is not the same as the
// default one: a port that is taken then steps aside. An error is a mistake of a programmer.
func Reference(sections ...Section) (string, error) {
	core := Default()
	st, err := newSettings(&core, sections)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString(referenceHead)
	if err := st.document(&b, nil); err != nil {
		return "", err
	}
	for _, n := range st.named {
		fmt.Fprintf(&b, "\n# %s\n# replace %s: %s\n# each %s needs exactly one of the groups %s\n#%s:",
			n.Help, anyName, nameRule, anyName, strings.Join(n.kindNames(), ", "), n.key)
		if err := n.sample.document(&b, []string{n.key}); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}

// document writes the settings. If they are those of a named section, open has its key, and the groups are commented out too.
func (st *settings) document(b *strings.Builder, open []string) error {
	mark := strings.Repeat("#", len(open))
	for _, l := range st.leaves {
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
			fmt.Fprintf(b, "%s%s%s:\n", strings.Repeat("  ", depth), mark, groups[depth])
		}
		open = groups
		margin := strings.Repeat("  ", len(groups))
		if isGroups(l.value.Type()) {
			fmt.Fprintf(b, "%s# %s\n%s# a list, which only the file can set; each item has these settings:\n", margin, l.help, margin)
			if err := l.describe(b, margin); err != nil {
				return err
			}
			fmt.Fprintf(b, "%s#%s: []\n", margin, name)
			continue
		}
		fmt.Fprintf(b, "%s# %s\n%s# %s\n%s#%s: %s\n", margin, l.help, margin, l.otherNames(), margin, name, render(l.value))
	}
	return nil
}

// otherNames is how else the setting can be given.
func (l *leaf) otherNames() string {
	if l.flag == "" {
		return l.variables()
	}
	return "--" + l.flag + ", " + l.variables()
}

func (l *leaf) variables() string {
	if l.fileEnv == "" {
		return l.env
	}
	return l.env + ", " + l.fileEnv
}
