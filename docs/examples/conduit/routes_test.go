package main

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// exerciseAllRoutes uses every route. The names of its users and tags end in suffix, so that it can run again on the same data.
func exerciseAllRoutes(t *testing.T, send sendFunc, suffix string) {
	anyone := client{t: t, send: send}
	ada, bob := "ada"+suffix, "bob"+suffix
	author, reader := anyone.signUp(ada), anyone.signUp(bob)
	exerciseAccountRoutes(anyone, ada, bob, "eve"+suffix)

	reader.do(200, "POST /profiles/"+ada+"/follow").requireFields("profile.following", "true")
	anyone.do(200, "GET /profiles/"+ada).requireFields("profile", `{"bio":null,"following":false,"image":null,"username":"`+ada+`"}`)
	reader.do(404, "POST /profiles/nobody/follow").requireFields("errors", `{"profile":["not found"]}`)

	draft := `{"article":{"title":"Ça va?","description":"d","body":"b","tagList":["z","go` + suffix + `","z"]}}`
	first := author.do(201, "POST /articles", draft).requireFields("article.tagList", `["go`+suffix+`","z"]`, "article.author.username", ada)
	second := author.do(201, "POST /articles", draft).textAt("article.slug")
	path := "/articles/" + first.textAt("article.slug")
	require.Regexp(t, `^/articles/ça-va-\d+$`, path)
	author.do(422, "POST /articles", `{"article":{"title":" ","description":"d","body":"b"}}`).requireFields("errors", `{"title":["can't be blank"]}`)
	author.do(422, "POST /articles", `{"article":{"title":"t","description":"d"}}`).requireFields("errors", `{"body":["can't be blank"]}`)
	author.do(422, "POST /articles", `{"article":{"title":"t","description":"d","body":"b","tagList":["`+strings.Repeat("x", 101)+`"]}}`)

	page := reader.do(200, "GET /articles/feed?limit=1").requireFields("articlesCount", "2", "articles.0.slug", second, "articles.0.author.following", "true")
	require.NotContains(t, page.valueAt("articles.0"), "body")
	anyone.do(200, "GET /articles?offset=1&tag=go"+suffix+"&author="+ada).requireFields("articlesCount", "2", "articles.0.slug", first.textAt("article.slug"))
	anyone.do(200, "GET /articles?author=nobody").requireFields("articles", "[]")
	require.Contains(t, anyone.do(200, "GET /tags").valueAt("tags"), "go"+suffix)

	reader.do(200, "POST "+path+"/favorite").requireFields("article.favorited", "true")
	reader.do(200, "POST "+path+"/favorite").requireFields("article.favoritesCount", "1")
	anyone.do(200, "GET /articles?favorited="+bob).requireFields("articlesCount", "1", "articles.0.favorited", "false")
	reader.do(200, "DELETE "+path+"/favorite").requireFields("article.favoritesCount", "0")

	comment := path + "/comments/" + reader.do(201, "POST "+path+"/comments", `{"comment":{"body":"yes"}}`).textAt("comment.id")
	anyone.do(200, "GET "+path+"/comments").requireFields("comments.0.body", "yes", "comments.0.author.username", bob)
	author.do(403, "DELETE "+comment).requireFields("errors", `{"comment":["forbidden"]}`)
	reader.do(204, "DELETE "+comment)
	reader.do(404, "DELETE "+comment).requireFields("errors", `{"comment":["not found"]}`)

	reader.do(403, "PUT "+path, `{"article":{"body":"mine"}}`).requireFields("errors", `{"article":["forbidden"]}`)
	author.do(422, "PUT "+path, `{"article":{"tagList":null}}`)
	changed := author.do(200, "PUT "+path, `{"article":{"title":"New","tagList":[]}}`).
		requireFields("article.body", "b", "article.tagList", "[]", "article.createdAt", first.textAt("article.createdAt"))
	require.NotEqual(t, first.textAt("article.updatedAt"), changed.textAt("article.updatedAt"))
	anyone.do(404, "GET "+path).requireFields("errors", `{"article":["not found"]}`)

	reader.do(403, "DELETE /articles/"+second)
	author.do(204, "DELETE /articles/"+second)
	reader.do(200, "GET /articles/feed").requireFields("articlesCount", "1")
	reader.do(200, "DELETE /profiles/"+ada+"/follow").requireFields("profile.following", "false")
	reader.do(200, "GET /articles/feed").requireFields("articlesCount", "0")
}

// exerciseAccountRoutes tests sign-up, sign-in and account changes with the new user eve. The users ada and bob must exist.
func exerciseAccountRoutes(anyone client, ada, bob, eve string) {
	anyone.do(401, "GET /user").requireFields("errors", `{"token":["is missing"]}`)
	anyone.do(409, "POST /users", `{"user":{"username":"`+ada+`","email":"new@example.com","password":"correct horse"}}`).
		requireFields("errors", `{"username":["has already been taken"]}`)
	for _, password := range []string{"correct horse", "another horse"} {
		anyone.do(409, "POST /users", `{"user":{"username":"new","email":"`+ada+`@example.com","password":"`+password+`"}}`).
			requireFields("errors", `{"email":["has already been taken"]}`)
	}
	anyone.do(422, "POST /users", `{"user":{"username":"new","email":"new","password":"correct horse"}}`).requireFields("errors", `{"email":["is invalid"]}`)

	laptop, phone := anyone.signUp(eve), anyone
	signIn := func(status int, password string) jsonResponse {
		return anyone.do(status, "POST /users/login", `{"user":{"email":"`+eve+`@example.com","password":"`+password+`"}}`)
	}
	phone.token = signIn(200, "correct horse").textAt("user.token")
	phone.do(200, "PUT /user", `{"user":{"bio":"hello","image":"me.png"}}`).requireFields("user.bio", "hello", "user.token", phone.token)
	phone.do(409, "PUT /user", `{"user":{"username":"`+bob+`"}}`)
	phone.do(422, "PUT /user", `{"user":{"email":null}}`)
	laptop.do(200, "PUT /user", `{"user":{"bio":null,"password":"another horse"}}`).requireFields("user.bio", "null", "user.image", "me.png")

	signIn(401, "correct horse").requireFields("errors", `{"credentials":["invalid"]}`)
	signIn(200, "another horse")
	require.Eventually(anyone.t, func() bool {
		status, _ := anyone.send(http.MethodGet, "/api/user", phone.token, "")
		return status == http.StatusUnauthorized
	}, time.Minute, 20*time.Millisecond, "a new password ends the other sessions")
	laptop.do(200, "GET /user").requireFields("user.username", eve)
}
