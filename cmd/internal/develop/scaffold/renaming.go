package scaffold

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// renaming turns a pattern into a module of another name. The name gift-card is giftcard in Go packages and file names, GiftCard in
// exported names and gift_card in SQL.
type renaming struct{ of, to, own string }

// words splits a module's name at its dashes and underscores.
func words(name string) []string {
	return strings.FieldsFunc(name, func(r rune) bool { return r == '-' || r == '_' })
}

// packageOf returns the name of a module's Go package.
func packageOf(name string) string { return strings.Join(words(name), "") }

// takenTables are the plurals that holon uses for tables in a module's database, and those that are keywords of SQL.
var takenTables = []string{"deliveries", "desk_changes", "events", "relays", "schedule_keepers", "schedules", "timers", "cross", "exists", "references", "values"}

// tableOf returns the name of a module's table: the plural, unless that is taken. sqlc gives the rows of both the same Go type.
func tableOf(name string) string {
	singular := strings.ReplaceAll(name, "-", "_")
	if slices.Contains(takenTables, singular+"s") {
		return singular
	}
	return singular + "s"
}

func exported(name string) (camel string) {
	for _, word := range words(name) {
		camel += strings.ToUpper(word[:1]) + word[1:]
	}
	return camel
}

// name replaces in one pass, because the new name may contain the pattern's. What stands around a name tells which form it takes.
func (w renaming) name(text string) string {
	inGo := regexp.MustCompile(`[Pp]ackage ` + w.of + `|(\b|_)` + w.of + `(fx|_test|\.[A-Z]\w*|s?\.(go|sql)\b)`)
	inSQL := regexp.MustCompile(`(INTO|FROM|UPDATE|TABLE) ` + w.of + `s|\b` + w.of + `s\.id\b`)
	anywhere := regexp.MustCompile(inGo.String() + `|` + inSQL.String() + `|\b` + w.of + `|` + exported(w.of))
	return anywhere.ReplaceAllStringFunc(text, func(found string) string {
		to := w.to
		switch {
		case inGo.MatchString(found):
			to = packageOf(to)
		case inSQL.MatchString(found):
			return strings.Replace(found, w.of+"s", tableOf(to), 1)
		}
		return strings.NewReplacer(w.of, to, exported(w.of), exported(w.to)).Replace(found)
	})
}

func (w renaming) text(text string) string {
	return strings.ReplaceAll(w.name(text), modelsImportPath, path.Join(w.own, "modules")+"/")
}
