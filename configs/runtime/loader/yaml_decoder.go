package loader

import (
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"holon/configs"
	"holon/configs/runtime/settingtext"
)

// fileDecoder applies the YAML nodes of the configuration file to the settings.
type fileDecoder struct {
	loader *loader
	schema *schema
	file   *configFile
}

// decodeFile applies the file to the settings, and adds its errors to ld.problems. It returns the parsed file.
func decodeFile(ld *loader, file *configFile) ast.Node {
	body, e := file.parse()
	ld.problems.add(e)
	if e == nil {
		(&fileDecoder{loader: ld, schema: ld.schema, file: file}).decodeGroup(body, "", 0)
	}
	return body
}

// decodeGroup applies a YAML mapping to the settings under one parent key, such as "http". The arguments group and line are that key
// and its line number, or "" and 0 for the whole file. An empty mapping is valid, because all its keys may be commented out.
func (d *fileDecoder) decodeGroup(node ast.Node, group string, line int) {
	mapping, ok := node.(ast.MapNode)
	switch {
	case ok:
		seen := map[string]Origin{}
		for it := mapping.MapRange(); it.Next(); {
			d.loader.problems.add(d.decodeKeyValue(it.Key(), it.Value(), group, line, seen))
		}
	case node == nil || node.Type() == ast.NullType:
	case group == "":
		d.loader.problems.add(d.file.errorAt(node.GetToken(), "the file must be keys and values, not "+describeYAMLNode(node)))
	default:
		hint := "keys of " + group + ": " + strings.Join(d.schema.children[group], ", ")
		if n := d.schema.namedSectionForKey(group); n != nil && n.key == group {
			hint = "its keys are names of your choice, each with its settings below it"
		}
		d.loader.problems.add(&Error{Origin: d.file.tokenOrigin(node.GetToken(), line), Key: group, Message: group + " must be a group of keys, not " + describeYAMLNode(node), Hint: hint})
	}
}

// anchorKeyPrefix marks top-level keys that only hold anchors, as in Docker Compose.
const anchorKeyPrefix = "x-"

// decodeKeyValue applies one key and value of a YAML mapping to the settings. The map seen holds the positions of the mapping's earlier
// keys, to detect duplicates.
func (d *fileDecoder) decodeKeyValue(k ast.MapKeyNode, v ast.Node, group string, line int, seen map[string]Origin) *Error {
	name, at := k.GetToken().Value, d.file.tokenOrigin(k.GetToken(), line)
	key := joinKey(group, name)
	e := &Error{Origin: at, Key: key}
	if n := d.schema.namedSectionForKey(group); n != nil && n.key == group && !isTagAnchorOrAlias(k) {
		if e := n.ensureGroup(d.schema, name, at); e != nil {
			return e
		}
	}
	field, isSetting := d.schema.byKey[key]
	switch {
	case isTagAnchorOrAlias(k):
		e.Message = "a key cannot have an anchor or a tag, or be an alias; write a plain key"
	case seen[name].Line > 0:
		e.Message = "key " + settingtext.Quote(name) + formatInParentKey(group) + " is given twice, first at " + seen[name].position()
	case strings.Contains(name, ".") && (isSetting || d.schema.isGroup(key)):
		dot := strings.LastIndexByte(name, '.')
		e.Message = "unknown key " + settingtext.Quote(name) + formatInParentKey(group)
		e.Hint = "did you mean " + settingtext.Quote(name[dot+1:]) + " in a group " + settingtext.Quote(name[:dot]) + "?"
	case isSetting:
		seen[name] = at
		return d.decodeSetting(field, v, at)
	case d.schema.isGroup(key):
		seen[name], d.schema.groupOrigins[key] = at, at
		d.decodeGroup(v, key, at.Line)
		return nil
	case d.loader.skipIfFromLaterRelease(key, at), group == "" && strings.HasPrefix(name, anchorKeyPrefix):
		return nil
	case d.loader.sources.Absent[d.schema.keyWithPlaceholders(key)] != "":
		e.Message, e.Hint = "this program has no setting "+key, d.loader.sources.Absent[d.schema.keyWithPlaceholders(key)]
		d.schema.secretNames = append(d.schema.secretNames, name) // any of its settings may be a secret, so mask them all
	default:
		e.Message = "unknown key " + settingtext.Quote(name) + formatInParentKey(group)
		e.Hint = suggestionHint(name, d.schema.children[group], "valid keys")
		if inner, innerName, ok := strings.Cut(name, "_"); ok && slices.Contains(d.schema.children[joinKey(group, inner)], innerName) {
			e.Hint = "did you mean " + settingtext.Quote(innerName) + " in a group " + settingtext.Quote(inner) + "?" // the user wrote the key like its flag or variable
		}
		if d.file.anchoredNodes[v] && group == "" {
			e.Hint = "a key that only holds an anchor must begin with " + anchorKeyPrefix
		}
		if ourName := d.schema.foreignNames[key]; ourName != "" {
			e.Hint = settingtext.DidYouMean(ourName)
			if keys := d.schema.children[joinKey(group, ourName)]; len(keys) > 0 {
				e.Hint += " It has the keys " + strings.Join(keys, ", ")
			}
		}
	}
	return e
}

// formatInParentKey returns text such as " in http", which names the parent key in an error message. For a top-level key it returns "".
func formatInParentKey(group string) string {
	if group == "" {
		return ""
	}
	return " in " + group
}

// decodeSetting applies the YAML value v to a setting. The argument key is the place in the file where the setting's key is written.
func (d *fileDecoder) decodeSetting(field *setting, v ast.Node, key Origin) *Error {
	if isStructSlice(field.value.Type()) {
		return d.decodeStructList(field, v, key)
	}
	at := d.file.tokenOrigin(v.GetToken(), key.parentLine)
	if at.Line != key.Line {
		at.parentLine = key.Line
	}
	if text, ok := scalarText(v); ok {
		return field.setFromText(text, at)
	}
	if seq, ok := v.(*ast.SequenceNode); ok && field.isList() {
		return d.decodeList(field, seq, at)
	}
	e := &Error{Origin: at, Key: field.key}
	switch {
	case v.Type() == ast.NullType:
		e.Origin, e.Message, e.Hint = key, field.key+" has no value", "leave the key out for the default"
	case isTagAnchorOrAlias(v):
		e.Message = "tags are not supported; write the value of " + field.key + " without one"
	default:
		e.Message = field.key + " must be a single value, not " + describeYAMLNode(v)
	}
	return e
}

// decodeList applies a YAML list to a setting, and records the position of each item.
func (d *fileDecoder) decodeList(field *setting, seq *ast.SequenceNode, from Origin) *Error {
	items, origins := []string{}, []Origin{}
	for _, v := range seq.Values {
		item, start, ok := listItemText(v)
		at := d.file.tokenOrigin(start, from.parentLine)
		if !ok {
			return &Error{Origin: at, Key: field.key, Message: field.key + " must be a list of single values, not of " + describeYAMLNode(v)}
		}
		items, origins = append(items, item), append(origins, at)
	}
	if i := slices.Index(items, ""); i >= 0 {
		return &Error{Origin: origins[i], Key: field.key, Message: field.key + " must not have an empty item"}
	}
	field.value.Set(reflect.ValueOf(items).Convert(field.value.Type()))
	field.origin, field.itemOrigins = from, origins
	return nil
}

// decodeStructList applies a YAML list of mappings to a setting that is a slice of structs. It adds each item's fields to the schema as
// settings.
func (d *fileDecoder) decodeStructList(field *setting, v ast.Node, key Origin) *Error {
	if v.Type() == ast.NullType {
		return &Error{Origin: key, Key: field.key, Message: field.key + " has no value", Hint: "leave the key out for an empty list"}
	}
	seq, ok := v.(*ast.SequenceNode)
	if !ok {
		return &Error{Origin: d.file.tokenOrigin(v.GetToken(), key.parentLine), Key: field.key, Message: field.key + " must be a list of groups, not " + describeYAMLNode(v),
			Hint: "begin each with a dash"}
	}
	// Allocate the whole list first, because the items' settings point into it.
	list := reflect.MakeSlice(field.value.Type(), len(seq.Values), len(seq.Values))
	field.value.Set(list)
	field.origin = key
	for i, node := range seq.Values {
		name, start := configs.Item(field.key, i), d.file.tokenOrigin(node.GetToken(), key.Line)
		list.Index(i).Set(newListItem(list.Type()))
		if err := d.schema.addStruct(name, list.Index(i)); err != nil { // newSchema has checked the item type
			return &Error{Origin: start, Key: name, Message: err.Error()}
		}
		d.schema.groupOrigins[name] = start
		if _, mapping := node.(ast.MapNode); !mapping {
			d.loader.problems.add(&Error{Origin: start, Key: name, Message: name + " must be a group of keys, not " + describeYAMLNode(node),
				Hint: "keys: " + strings.Join(d.schema.children[name], ", ")})
			continue
		}
		d.decodeGroup(node, name, start.Line)
	}
	return nil
}

// scalarText returns a scalar as it is written. The setting's type decides its meaning, not YAML: the name 007 stays "007".
func scalarText(v ast.Node) (string, bool) {
	switch v := v.(type) {
	case *ast.StringNode:
		return v.Value, true
	case *ast.LiteralNode:
		return v.Value.Value, true
	case *ast.BoolNode, *ast.IntegerNode, *ast.FloatNode, *ast.InfinityNode, *ast.NanNode, *ast.MergeKeyNode:
		return v.GetToken().Value, true
	}
	return "", false
}

// listItemText returns the text of a list item and its first token. It works around a parser bug: in {brokers: [kafka:9092]} the parser
// reads the item as a key and a value. YAML requires a space after the colon for that.
func listItemText(v ast.Node) (string, *token.Token, bool) {
	pair, ok := v.(*ast.MappingNode)
	if !ok || pair.IsFlowStyle && pair.Start.Type == token.MappingStartType || len(pair.Values) != 1 {
		text, ok := scalarText(v)
		return text, v.GetToken(), ok
	}
	before, after := pair.Values[0].Key.GetToken(), pair.Values[0].Value.GetToken()
	_, single := scalarText(pair.Values[0].Value)
	plain := single && before.Indicator == token.NotIndicator && after.Indicator == token.NotIndicator
	if !plain || after.Position.Line != before.Position.Line || after.Position.Column != before.Position.Column+utf8.RuneCountInString(before.Value)+1 {
		return "", v.GetToken(), false
	}
	return before.Value + ":" + after.Value, before, true
}

// isTagAnchorOrAlias reports whether v is a YAML tag, anchor or alias. Anchors and aliases can occur here only on keys, because the
// parser has already resolved them on values.
func isTagAnchorOrAlias(v ast.Node) bool {
	return v.Type() == ast.AnchorType || v.Type() == ast.AliasType || v.Type() == ast.TagType
}

// describeYAMLNode names the type of a YAML node for an error message, such as "a list".
func describeYAMLNode(v ast.Node) string {
	switch v.(type) {
	case ast.MapNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	case *ast.NullNode:
		return "nothing"
	}
	if isTagAnchorOrAlias(v) {
		return "a value with a tag"
	}
	return "a single value"
}
