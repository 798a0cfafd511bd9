package auth_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"strings"
)

// hmacSigned is signed with the public key as if it were a shared secret, which a careless verifier would accept.
func hmacSigned() string {
	token := encode(text(validToken().head("alg", "HS256").header)) + "." + encode(text(validToken().claims))
	mac := hmac.New(sha256.New, userKey.public())
	mac.Write([]byte(token))
	return token + "." + base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// standardBase64Token returns a token in standard base64, which differs from base64url in two characters.
func standardBase64Token() string {
	token := validToken()
	for !strings.ContainsAny(token.signed(), "-_") {
		token = token.claim("jti", token.claims["jti"].(string)+"1")
	}
	return strings.NewReplacer("-", "+", "_", "/").Replace(token.signed())
}

// malformed are tokens whose text is wrong. They are signed with the good key unless they say otherwise, so that the
// one fault is all that is wrong.
func malformed() map[string]string {
	ok := validToken().signed()
	return map[string]string{
		"empty":                    "",
		"a word":                   "token",
		"dots":                     "..",
		"unsigned":                 segment(ok, 2, func(string) string { return "" }),
		"signature cut":            ok[:len(ok)-1],
		"two segments":             ok[:strings.LastIndex(ok, ".")],
		"four segments":            ok + ".e30",
		"five segments, as of JWE": ok + ".e30.e30",
		"a dot behind":             ok + ".",
		"blank before":             " " + ok,
		"blank behind":             ok + " ",
		"line break behind":        ok + "\n",
		"line break in signature":  segment(ok, 2, func(s string) string { return s[:9] + "\r\n" + s[9:] }),
		"line break in claims":     segment(ok, 1, func(s string) string { return s[:9] + "\n" + s[9:] }),
		"padding":                  ok + "==",
		"loose bits in base64":     segment(ok, 2, func(s string) string { return s[:len(s)-1] + string(s[len(s)-1]+1) }),
		"standard base64":          standardBase64Token(),
		"oversized":                validToken().claim("x", strings.Repeat("x", 32<<10)).signed(),
		"signed by a stranger":     sign(text(validToken().header), text(validToken().claims), unknownKey),
		"stranger by name":         sign(text(validToken().head("kid", unknownKey.id).header), text(validToken().claims), unknownKey),
		"header of another token":  segment(ok, 0, func(string) string { return encode(text(validToken().head("typ", "x").header)) }),
		"claims of another token":  segment(ok, 1, func(string) string { return encode(text(validToken().claim("sub", "eve").claims)) }),
		"signature of another":     segment(ok, 2, func(string) string { return strings.Split(validToken().claim("sub", "eve").signed(), ".")[2] }),
		"a bit of the signature":   segment(ok, 2, flip),
		"shared secret":            hmacSigned(),

		"header no JSON":     sign("{", text(validToken().claims), userKey),
		"header null":        sign("null", text(validToken().claims), userKey),
		"header a list":      sign("[]", text(validToken().claims), userKey),
		"header and more":    sign(text(validToken().header)+"{}", text(validToken().claims), userKey),
		"claims no JSON":     sign(text(validToken().header), "garbage", userKey),
		"claims null":        sign(text(validToken().header), "null", userKey),
		"claims a list":      sign(text(validToken().header), "[]", userKey),
		"claims a text":      sign(text(validToken().header), `"ada"`, userKey),
		"claims and more":    sign(text(validToken().header), text(validToken().claims)+"{}", userKey),
		"no claims":          sign(text(validToken().header), "{}", userKey),
		"algorithm twice":    sign(`{"alg":"none",`+text(validToken().header)[1:], text(validToken().claims), userKey),
		"subject twice":      sign(text(validToken().header), `{"sub":"eve",`+text(validToken().claims)[1:], userKey),
		"subject in capital": sign(text(validToken().header), `{"SUB":"eve",`+text(validToken().claims)[1:], userKey),
	}
}

// flip changes one bit of a segment's content.
func flip(s string) string {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil {
		panic(err)
	}
	raw[10] ^= 1
	return base64.RawURLEncoding.EncodeToString(raw)
}
