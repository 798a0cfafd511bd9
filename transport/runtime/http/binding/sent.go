package binding

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// sent has the parameters and the content of one request.
type sent struct {
	request *http.Request
	content *Content
	query   []queryPair
}

// queryPair is one name=value of a query.
type queryPair struct {
	name string
	// escaped is the value as it was sent, in which a comma differs from %2C.
	escaped string
	// hasValue is false for a name without "=", as in "?exact".
	hasValue bool
}

func newSent(r *http.Request, content *Content) *sent {
	s := &sent{request: r, content: content}
	for pair := range strings.FieldsFuncSeq(r.URL.RawQuery, func(c rune) bool { return c == '&' }) {
		name, escaped, hasValue := strings.Cut(pair, "=")
		s.query = append(s.query, queryPair{unescape(name), escaped, hasValue})
	}
	return s
}

// unescape decodes a part of a query.
func unescape(escaped string) string {
	text, _ := url.QueryUnescape(escaped) // package web has validated the query
	return text
}

// texts returns the values that the request has for a parameter under a name, with one for each item of a list. They may be empty.
func (s *sent) texts(p *param, name string) []string {
	switch p.in {
	case "query":
		return s.queryTexts(p, name)
	case "form":
		return s.content.Form.Value[name]
	case "header":
		return headerTexts(p, s.request.Header[name])
	case "path":
		return p.split(s.request.PathValue(name))
	}
	cookie, err := s.request.Cookie(name) // a browser may send one for each path and domain, the most specific first
	if err != nil {
		return nil
	}
	return p.split(cookie.Value)
}

func (s *sent) queryTexts(p *param, name string) (texts []string) {
	for _, pair := range s.query {
		switch {
		case pair.name != name:
		case !pair.hasValue && p.isBool:
			texts = append(texts, "true")
		case p.isList && p.isFreeText: // a browser escapes the commas within a value
			for _, item := range p.split(pair.escaped) {
				texts = append(texts, unescape(item))
			}
		default:
			texts = append(texts, p.split(unescape(pair.escaped))...)
		}
	}
	return texts
}

// headerTexts reads several lines of a header as one with commas (RFC 9110, section 5.3).
func headerTexts(p *param, lines []string) []string {
	switch {
	case p.isList:
		items := p.split(strings.Join(lines, ","))
		for i := range items {
			items[i] = strings.TrimSpace(items[i])
		}
		return items
	case p.isString && hasDistinctValues(lines):
		return []string{strings.Join(lines, ",")}
	}
	return lines
}

// split returns the items in one value of a parameter.
func (p *param) split(value string) []string {
	if p.isList && !p.isExploded {
		return strings.Split(value, ",")
	}
	return []string{value}
}

func hasDistinctValues(values []string) bool {
	return slices.ContainsFunc(values, func(v string) bool { return v != values[0] })
}

// keysOf returns the keys of a deepObject, such as "a" for filter[a].
func (s *sent) keysOf(name string) (keys []string) {
	for _, pair := range s.query {
		if key, ok := keyIn(pair.name, name); ok {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// keyIn returns the key in the name of a deepObject's member.
func keyIn(sentName, object string) (key string, ok bool) {
	rest, isInside := strings.CutPrefix(sentName, object+"[")
	key, isClosed := strings.CutSuffix(rest, "]")
	return key, isInside && isClosed
}

// unknownParam returns the first name in the query that no field gets. Such a name is often a typing error.
func (in *Input) unknownParam(s *sent) (name string, found bool) {
	for _, pair := range s.query {
		if !slices.ContainsFunc(in.params, func(p *param) bool { return p.reads(pair.name) }) && !isTracker(pair.name) {
			return pair.name, true
		}
	}
	return "", false
}

// trackers are the parameters that mail services, advertisers and social networks add to a link, beside those that begin with utm_.
var trackers = strings.Fields(`_ga _gl _hsenc _hsmi dclid fbclid gad_campaignid gad_source gbraid gclid igshid li_fat_id mc_cid mc_eid
	mkt_tok msclkid srsltid ttclid twclid wbraid yclid`)

func isTracker(name string) bool {
	return strings.HasPrefix(name, "utm_") || slices.Contains(trackers, name)
}
