/* What Microsoft's start-up objects give a DLL, for a link without them. */

typedef void (*Initializer)(void);

/* napi-rs registers the exports by initializers, which the linker sorts between these two. */
__attribute__((section(".CRT$XCA"))) const Initializer first_initializer = 0;
__attribute__((section(".CRT$XCZ"))) const Initializer last_initializer = 0;
void _initterm(const Initializer *first, const Initializer *last);

int _DllMainCRTStartup(void *module, unsigned long reason, void *reserved) {
  if (reason == 1 /* DLL_PROCESS_ATTACH */) _initterm(&first_initializer, &last_initializer);
  return 1;
}

/* Thread-local storage, and the callbacks that run its destructors. */
__attribute__((section(".tls"))) char _tls_start = 0;
__attribute__((section(".tls$ZZZ"))) char _tls_end = 0;
__attribute__((section(".CRT$XLA"))) const Initializer before_callbacks = 0;
__attribute__((section(".CRT$XLZ"))) const Initializer after_callbacks = 0;
unsigned long _tls_index = 0;
const struct {
  const void *start, *end, *index, *callbacks;
  unsigned zero_fill, characteristics;
} _tls_used = {&_tls_start, &_tls_end, &_tls_index, &before_callbacks + 1, 0, 0};

int _fltused = 1;

/* A panic is a C++ exception, whose type has the address of this table. Nothing calls through it. */
const void *type_info_table __asm__("??_7type_info@@6B@") = 0;
