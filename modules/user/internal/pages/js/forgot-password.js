// The page that mails a link for a new password.
import { send } from './api.js'
import { byID, onSubmit, openPage, reveal, showStatus } from './forms.js'
import { keepReturnAddressForMail } from './navigation.js'

onSubmit(byID('request-link'), async ({ email }) => {
  await send('POST', '/users/reset-link', { email })
  keepReturnAddressForMail()
  showStatus(`If ${email} has an account here, a link is on its way. Check your spam folder too.`)
})

openPage(async () => reveal(byID('request-link')))
