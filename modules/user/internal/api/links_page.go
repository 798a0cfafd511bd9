package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"sync"
	"text/template"

	"holon/modules/user"
)

//go:embed links.html
var pageSource string

//go:embed links.js
var pageScript string

// pageTemplate can be a text template, without escaping, because all its values are constants of this package.
var pageTemplate = sync.OnceValue(func() *template.Template { return template.Must(template.New("page").Parse(pageSource)) })

// linkPage is the HTML page that a password reset or verification link opens. On opening, the page only checks the link. It uses
// the link up when the user presses the page's button, so a mail scanner that opens the link does no harm.
type linkPage struct {
	Title, Button, Done string
	Password            bool
}

// MinPasswordLength and MaxPasswordLength return the limits of a password's length, for the template.
func (linkPage) MinPasswordLength() int { return user.MinPassword }
func (linkPage) MaxPasswordLength() int { return user.MaxPassword }

// Script returns the page's script, for the template. The script has its own file so that `make lint-js` can check it.
func (linkPage) Script() string { return pageScript }

type htmlOut struct {
	ContentType    string `header:"Content-Type"`
	Policy         string `header:"Content-Security-Policy"`
	CacheControl   string `header:"Cache-Control"`
	ReferrerPolicy string `header:"Referrer-Policy"`
	Body           []byte `contentType:"text/html"`
}

func (p linkPage) serve(context.Context, *struct{}) (*htmlOut, error) {
	var html bytes.Buffer
	if err := pageTemplate().Execute(&html, p); err != nil {
		return nil, err
	}
	return &htmlOut{
		ContentType: "text/html; charset=utf-8", CacheControl: "no-store", ReferrerPolicy: "no-referrer", Body: html.Bytes(),
		Policy: "default-src 'none'; script-src " + cspHashSource(html.Bytes(), "script") + "; style-src " + cspHashSource(html.Bytes(), "style") +
			"; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
	}, nil
}

// cspHashSource returns the hash with which a Content-Security-Policy allows an inline element, such as "script" or "style". The page
// must have only one such element.
func cspHashSource(html []byte, element string) string {
	_, inner, _ := bytes.Cut(html, []byte("<"+element+">"))
	inner, _, _ = bytes.Cut(inner, []byte("</"+element+">"))
	sum := sha256.Sum256(inner)
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
