#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/provider.h>
#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

// What OpenSSL has as macros, which Swift can't see.

static const uint64_t martlet_no_tickets = SSL_OP_NO_TICKET;
static const uint64_t martlet_no_renegotiation = SSL_OP_NO_RENEGOTIATION;
static const uint64_t martlet_server_ciphers_first = SSL_OP_CIPHER_SERVER_PREFERENCE;

static inline const X509 *martlet_chain_certificate(SSL_CTX *context, int index) {
  STACK_OF(X509) *chain = NULL;
  SSL_CTX_get0_chain_certs(context, &chain);
  return chain && index < sk_X509_num(chain) ? sk_X509_value(chain, index) : NULL;
}
