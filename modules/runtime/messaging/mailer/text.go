package mailer

import (
	"cmp"
	"encoding/base64"
	"errors"
	"mime"
	netmail "net/mail"
	"path"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"holon/transport/contract"
)

// These limits keep each line of a header below the 998 bytes that SMTP allows, also after its text is encoded.
const (
	maxAddressBytes     = 254
	maxDisplayNameBytes = 200
	maxSubjectBytes     = 2000
	maxFileNameBytes    = 255
	maxExtensionBytes   = 16
	maxContentTypeBytes = 255
	// maxPlainWordBytes limits a word of a subject that is not encoded, because a header can be folded only at a space.
	maxPlainWordBytes = 900
	// encodedWordBytes is how much text fits into one encoded word of at most 75 characters.
	encodedWordBytes = 45
)

// parseAddress parses one address with an optional name. It converts an international domain to Punycode, which every server accepts.
// The error continues a sentence, and does not quote the address.
func parseAddress(text string) (*netmail.Address, error) {
	a, err := netmail.ParseAddress(text)
	if err != nil || strings.ContainsFunc(a.Address, unicode.IsControl) {
		return nil, errors.New("is not an email address")
	}
	if at := strings.LastIndex(a.Address, "@") + 1; !isASCII(a.Address[at:]) {
		domain, err := idna.Lookup.ToASCII(a.Address[at:])
		if err != nil {
			return nil, errors.New("has an invalid international domain name")
		}
		a.Address = a.Address[:at] + domain
	}
	if len(a.Address) > maxAddressBytes {
		return nil, errors.New("is too long for an email address")
	}
	// Package net/mail writes an invalid header for a name that has both a backslash and a letter outside ASCII.
	a.Name = cleanLine(strings.ReplaceAll(a.Name, `\`, " "), maxDisplayNameBytes)
	return a, nil
}

// cleanLine replaces each run of spaces and control characters with one space, and shortens the result.
func cleanLine(text string, maxBytes int) string {
	isSeparator := func(r rune) bool { return r == ' ' || unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) }
	words := strings.FieldsFunc(validUTF8(text), isSeparator)
	return strings.TrimRight(shorten(strings.Join(words, " "), maxBytes), " ")
}

// encodeSubject encodes a subject in ASCII that has a very long word, or text that a reader would take for an encoded word. The library
// encodes only subjects with other characters.
func encodeSubject(subject string) string {
	isLong := func(word string) bool { return len(word) > maxPlainWordBytes }
	needsEncoding := strings.Contains(subject, "=?") || slices.ContainsFunc(strings.Fields(subject), isLong)
	if !isASCII(subject) || !needsEncoding {
		return subject
	}
	var words []string
	for chunk := range slices.Chunk([]byte(subject), encodedWordBytes) {
		words = append(words, "=?UTF-8?b?"+base64.StdEncoding.EncodeToString(chunk)+"?=")
	}
	return strings.Join(words, " ")
}

// cleanFileName returns a name that is no path and hides no part of itself. A shortened name keeps its extension.
func cleanFileName(name string) string {
	name = strings.Map(func(r rune) rune {
		if r == '/' || r == '\\' || !contract.IsText(string(r)) {
			return '_'
		}
		return r
	}, validUTF8(name))
	if len(name) > maxFileNameBytes {
		extension := shorten(path.Ext(name), maxExtensionBytes)
		name = shorten(name, maxFileNameBytes-len(extension)) + extension
	}
	return cmp.Or(name, "attachment")
}

// cleanContentType returns the media type in its standard form, or application/octet-stream. Attachments are sent in base64, which MIME
// forbids for the types multipart and message.
func cleanContentType(text string) string {
	mediaType, params, err := mime.ParseMediaType(text)
	kind, _, hasSubtype := strings.Cut(mediaType, "/")
	formatted := mime.FormatMediaType(mediaType, params)
	isValid := err == nil && hasSubtype && formatted != ""
	forbidsBase64 := kind == "multipart" || kind == "message"
	if !isValid || forbidsBase64 || len(formatted) > maxContentTypeBytes {
		return "application/octet-stream"
	}
	return formatted
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// cleanBody gives all lines the same end, which the encoder converts to CRLF.
func cleanBody(text string) string { return lineEnds.Replace(validUTF8(text)) }

func validUTF8(text string) string { return strings.ToValidUTF8(text, string(utf8.RuneError)) }

// shorten cuts valid UTF-8 at the end of a character.
func shorten(text string, maxBytes int) string {
	return strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")
}

func isASCII(s string) bool { return utf8.RuneCountInString(s) == len(s) }
