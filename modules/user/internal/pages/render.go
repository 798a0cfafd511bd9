package pages

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"
	"text/template"

	"holon/modules/user"
)

//go:embed html js
var sources embed.FS

// render returns the response with a page. The template needs no escaping, because all its values are constants of this module.
func (p page) render(hasCookie bool) (*pageOut, error) {
	var script strings.Builder
	if err := bundle(&script, p.source+".js", map[string]bool{}); err != nil {
		return nil, fmt.Errorf("bundle the script of the page %s: %w", p.name, err)
	}
	t, err := template.ParseFS(sources, "html/layout.html", "html/parts.html", "html/"+p.source+".html")
	if err != nil {
		return nil, err
	}
	var html bytes.Buffer
	err = t.Execute(&html, map[string]any{
		"Name": p.name, "Title": p.title, "Script": script.String(), "HasCookie": hasCookie,
		"MaxName": user.MaxName, "MinPassword": user.MinPassword, "MaxPassword": user.MaxPassword,
	})
	return &pageOut{
		ContentType: "text/html; charset=utf-8", CacheControl: "no-store", ReferrerPolicy: "no-referrer",
		Policy: contentSecurityPolicy(script.String()), Body: html.Bytes(),
	}, err
}

var importLine = regexp.MustCompile(`(?m)^import \{[\w, ]+\} from '\./([\w.-]+)'\n`)

// bundle writes a script after those that it imports, without the import lines. The scripts then share one scope, so their top-level
// names must differ. A page with all its code inline cannot get scripts of another release from another replica.
func bundle(out *strings.Builder, name string, written map[string]bool) error {
	if written[name] {
		return nil
	}
	written[name] = true
	source, err := sources.ReadFile("js/" + name)
	if err != nil {
		return err
	}
	for _, match := range importLine.FindAllSubmatch(source, -1) {
		if err := bundle(out, string(match[1]), written); err != nil {
			return err
		}
	}
	out.Write(importLine.ReplaceAll(source, nil))
	return nil
}

// contentSecurityPolicy allows no other script than the page's. A program's style may use images and fonts of the site.
func contentSecurityPolicy(script string) string {
	sum := sha256.Sum256([]byte(script))
	return "default-src 'none'; script-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; style-src 'self'; " +
		"img-src 'self' data:; font-src 'self' data:; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
}
