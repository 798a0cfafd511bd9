package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// journey uses every route. The names of its users and tags end in suffix, so that it can run again on the same data.
func journey(t *testing.T, send sender, suffix string) {
	anyone := client{t: t, send: send}
	ada, bob := "ada"+suffix, "bob"+suffix
	author, reader := anyone.signUp(ada), anyone.signUp(bob)
	accounts(anyone, ada, bob, "eve"+suffix)

	reader.do(200, "POST /profiles/"+ada+"/follow").has("profile.following", "true")
	anyone.do(200, "GET /profiles/"+ada).has("profile", `{"bio":null,"following":false,"image":null,"username":"`+ada+`"}`)
	reader.do(404, "POST /profiles/nobody/follow").has("errors", `{"profile":["not found"]}`)

	draft := `{"article":{"title":"Ça va?","description":"d","body":"b","tagList":["z","go` + suffix + `","z"]}}`
	first := author.do(201, "POST /articles", draft).has("article.tagList", `["go`+suffix+`","z"]`, "article.author.username", ada)
	second := author.do(201, "POST /articles", draft).text("article.slug")
	path := "/articles/" + first.text("article.slug")
	require.Regexp(t, `^/articles/ça-va-\d+$`, path)
	author.do(422, "POST /articles", `{"article":{"title":" ","description":"d","body":"b"}}`).has("errors", `{"title":["can't be blank"]}`)
	author.do(422, "POST /articles", `{"article":{"title":"t","description":"d"}}`).has("errors", `{"body":["can't be blank"]}`)
	author.do(422, "POST /articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["`+strings.Repeat("x", 101)+`"]}}`)

	page := reader.do(200, "GET /articles/feed?limit=1").has("articlesCount", "2", "articles.0.slug", second, "articles.0.author.following", "true")
	require.NotContains(t, page.at("articles.0"), "body")
	anyone.do(200, "GET /articles?offset=1&tag=go"+suffix+"&author="+ada).has("articlesCount", "2", "articles.0.slug", first.text("article.slug"))
	anyone.do(200, "GET /articles?author=nobody").has("articles", "[]")
	require.Contains(t, anyone.do(200, "GET /tags").at("tags"), "go"+suffix)

	reader.do(200, "POST "+path+"/favorite").has("article.favorited", "true")
	reader.do(200, "POST "+path+"/favorite").has("article.favoritesCount", "1")
	anyone.do(200, "GET /articles?favorited="+bob).has("articlesCount", "1", "articles.0.favorited", "false")
	reader.do(200, "DELETE "+path+"/favorite").has("article.favoritesCount", "0")

	comment := path + "/comments/" + reader.do(201, "POST "+path+"/comments", `{"comment":{"body":"yes"}}`).text("comment.id")
	anyone.do(200, "GET "+path+"/comments").has("comments.0.body", "yes", "comments.0.author.username", bob)
	author.do(403, "DELETE "+comment).has("errors", `{"comment":["forbidden"]}`)
	reader.do(204, "DELETE "+comment)
	reader.do(404, "DELETE "+comment).has("errors", `{"comment":["not found"]}`)

	reader.do(403, "PUT "+path, `{"article":{"body":"mine"}}`).has("errors", `{"article":["forbidden"]}`)
	author.do(422, "PUT "+path, `{"article":{"tagList":null}}`)
	changed := author.do(200, "PUT "+path, `{"article":{"title":"New","tagList":[]}}`).
		has("article.body", "b", "article.tagList", "[]", "article.createdAt", first.text("article.createdAt"))
	require.NotEqual(t, first.text("article.updatedAt"), changed.text("article.updatedAt"))
	anyone.do(404, "GET "+path).has("errors", `{"article":["not found"]}`)

	reader.do(403, "DELETE /articles/"+second)
	author.do(204, "DELETE /articles/"+second)
	reader.do(200, "GET /articles/feed").has("articlesCount", "1")
	reader.do(200, "DELETE /profiles/"+ada+"/follow").has("profile.following", "false")
	reader.do(200, "GET /articles/feed").has("articlesCount", "0")
}

// accounts signs up, signs in and changes a third user beside two that exist.
func accounts(anyone client, ada, bob, eve string) {
	anyone.do(401, "GET /user").has("errors", `{"token":["is missing"]}`)
	anyone.do(409, "POST /users", `{"user":{"username":"`+ada+`","email":"new@example.com","password":"correct horse"}}`).
		has("errors", `{"username":["has already been taken"]}`)
	for _, password := range []string{"correct horse", "another horse"} {
		anyone.do(409, "POST /users", `{"user":{"username":"new","email":"`+ada+`@example.com","password":"`+password+`"}}`).
			has("errors", `{"email":["has already been taken"]}`)
	}
	anyone.do(422, "POST /users", `{"user":{"username":"new","email":"new","password":"correct horse"}}`).has("errors", `{"email":["is invalid"]}`)

	laptop, phone := anyone.signUp(eve), anyone
	signIn := func(status int, password string) answer {
		return anyone.do(status, "POST /users/login", `{"user":{"email":"`+eve+`@example.com","password":"`+password+`"}}`)
	}
	phone.token = signIn(200, "correct horse").text("user.token")
	phone.do(200, "PUT /user", `{"user":{"bio":"hello","image":"me.png"}}`).has("user.bio", "hello", "user.token", phone.token)
	phone.do(409, "PUT /user", `{"user":{"username":"`+bob+`"}}`)
	phone.do(422, "PUT /user", `{"user":{"email":null}}`)
	laptop.do(200, "PUT /user", `{"user":{"bio":null,"password":"another horse"}}`).has("user.bio", "null", "user.image", "me.png")

	signIn(401, "correct horse").has("errors", `{"credentials":["invalid"]}`)
	signIn(200, "another horse")
	require.Eventually(anyone.t, func() bool {
		status, _ := anyone.send(http.MethodGet, "/api/user", phone.token, "")
		return status == http.StatusUnauthorized
	}, time.Minute, 20*time.Millisecond, "a new password ends the other sessions")
	laptop.do(200, "GET /user").has("user.username", eve)
}
