package userfx

import (
	"holon/modules/user"
	"holon/modules/user/internal/pages"
	"holon/transport/web"
)

func (o Options) addPages(a *web.API, offer user.SignInOffer) { pages.AddRoutes(a, offer, o.PageStyle) }
