// The page that creates an account.
import { hasCode, loadOptions, send } from './api.js'
import { byID, onSubmit, openPage, reveal, showStatus } from './forms.js'
import { messageFor } from './messages.js'
import { keepReturnAddressForMail, leave, pageAddress } from './navigation.js'
import { newProviderButtons, signInWith } from './session.js'
import { storeItem } from './storage.js'

onSubmit(byID('sign-up'), async ({ name, email, password }) => {
  await send('POST', '/users', { name, email, password })
  try {
    await signInWith('/sessions', { email, password })
  } catch (error) {
    storeItem('email', email)
    keepReturnAddressForMail()
    const nextStep = hasCode(error, 'email_not_verified')
      ? `Open the link that was mailed to ${email}, and then sign in.`
      : messageFor(error).text
    await leave(pageAddress('sign-in'), `Your account is created. ${nextStep}`)
  }
})

openPage(async () => {
  reveal(byID('sign-up'))
  const options = await loadOptions()
  if (options.sign_up_open) return byID('providers').replaceChildren(...newProviderButtons(options.providers))
  byID('sign-up').hidden = true
  showStatus('This site does not let you create an account.').focus()
})
