// AES-GCM of Intel's IPsec-MB, which exists for amd64 only.

#include "server/net/tls/aead.h"

#ifdef __x86_64__

#include <intel-ipsec-mb.h>
#include <openssl/crypto.h>

#include <optional>

namespace etcdd::net {
namespace {

// These keep all state in their arguments, so any thread may call them.
struct GcmFunctions {
  aes_gcm_pre_t expand_key;
  aes_gcm_init_t begin;
  aes_gcm_enc_dec_update_t add;
  aes_gcm_enc_dec_finalize_t finish;
};

struct GcmLibrary {
  GcmFunctions seal_128;
  GcmFunctions open_128;
  GcmFunctions seal_256;
  GcmFunctions open_256;
};

// The library asks only the processor which registers it has. But the kernel may have turned them
// off, as gather_data_sampling=force does, and then their first use ends the process.
bool KernelAllows(uint64_t features) {
  return __builtin_cpu_supports("avx2") &&
         ((features & IMB_FEATURE_AVX512F) == 0 || __builtin_cpu_supports("avx512f"));
}

// The library picks its code for the processor, and tests it with known answers.
std::optional<GcmLibrary> LoadGcmLibrary() {
  constexpr uint64_t kNeeded = IMB_FEATURE_VAES | IMB_FEATURE_VPCLMULQDQ;
  const uint64_t features = imb_get_feature_flags();
  if ((features & kNeeded) != kNeeded || !KernelAllows(features)) return std::nullopt;
  const std::unique_ptr<IMB_MGR, decltype(&free_mb_mgr)> m(alloc_mb_mgr(0), free_mb_mgr);
  if (m == nullptr) return std::nullopt;
  init_mb_mgr_auto(m.get(), nullptr);
  if (imb_get_errno(m.get()) != 0) return std::nullopt;
  return GcmLibrary{{m->gcm128_pre, m->gcm128_init, m->gcm128_enc_update, m->gcm128_enc_finalize},
                    {m->gcm128_pre, m->gcm128_init, m->gcm128_dec_update, m->gcm128_dec_finalize},
                    {m->gcm256_pre, m->gcm256_init, m->gcm256_enc_update, m->gcm256_enc_finalize},
                    {m->gcm256_pre, m->gcm256_init, m->gcm256_dec_update, m->gcm256_dec_finalize}};
}

class VaesAead final : public Aead {
 public:
  VaesAead(const GcmFunctions& gcm, const uint8_t* key) : gcm_(gcm) { gcm_.expand_key(key, &key_); }
  ~VaesAead() override {
    OPENSSL_cleanse(&key_, sizeof key_);
    OPENSSL_cleanse(&message_, sizeof message_);
  }

  void Begin(const Nonce& nonce, std::string_view header) override {
    gcm_.begin(&key_, &message_, nonce.data(), reinterpret_cast<const uint8_t*>(header.data()),
               header.size());
  }

  void Add(std::string_view piece, char* out) override {
    gcm_.add(&key_, &message_, reinterpret_cast<uint8_t*>(out),
             reinterpret_cast<const uint8_t*>(piece.data()), piece.size());
  }

  void WriteTag(char* tag) override {
    gcm_.finish(&key_, &message_, reinterpret_cast<uint8_t*>(tag), kTagBytes);
  }

  bool CheckTag(const char* tag) override {
    std::array<char, kTagBytes> expected{};
    WriteTag(expected.data());
    return CRYPTO_memcmp(expected.data(), tag, kTagBytes) == 0;
  }

 private:
  const GcmFunctions gcm_;
  gcm_context_data message_{};
  alignas(64) gcm_key_data key_{};  // the header aligns it only where LINUX is defined
};

}  // namespace

std::unique_ptr<Aead> NewVaesAead(Aead::Cipher cipher, Aead::Use use, const uint8_t* key) {
  if (cipher == Aead::Cipher::kChaCha20Poly1305) return nullptr;
  static const std::optional<GcmLibrary> kLibrary = LoadGcmLibrary();
  if (!kLibrary.has_value()) return nullptr;
  const bool seal = use == Aead::Use::kSeal;
  if (cipher == Aead::Cipher::kAes128Gcm) {
    return std::make_unique<VaesAead>(seal ? kLibrary->seal_128 : kLibrary->open_128, key);
  }
  return std::make_unique<VaesAead>(seal ? kLibrary->seal_256 : kLibrary->open_256, key);
}

}  // namespace etcdd::net

#else

namespace etcdd::net {

std::unique_ptr<Aead> NewVaesAead(Aead::Cipher, Aead::Use, const uint8_t*) { return nullptr; }

}  // namespace etcdd::net

#endif
