package api

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"strings"
)

// PagePath is the path of the page that an invitation's link opens. A mail scanner that opens it does no harm, because only a button
// accepts the invitation.
const PagePath = "/invitations/accept"

var (
	//go:embed page.html
	pageHTML string
	//go:embed page.js
	pageScript string
)

type pageOut struct {
	ContentType    string `header:"Content-Type"`
	Policy         string `header:"Content-Security-Policy"`
	CacheControl   string `header:"Cache-Control"`
	ReferrerPolicy string `header:"Referrer-Policy"`
	Body           []byte `contentType:"text/html"`
}

func servePage(context.Context, *struct{}) (*pageOut, error) {
	html := strings.Replace(pageHTML, "{{script}}", pageScript, 1)
	return &pageOut{
		ContentType: "text/html; charset=utf-8", CacheControl: "no-store", ReferrerPolicy: "no-referrer", Body: []byte(html),
		Policy: "default-src 'none'; script-src " + hashSource(pageScript) + "; style-src 'self'; img-src 'self' data:; " +
			"font-src 'self' data:; connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'",
	}, nil
}

// hashSource returns the expression with which a Content-Security-Policy allows an inline element.
func hashSource(content string) string {
	sum := sha256.Sum256([]byte(content))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}
