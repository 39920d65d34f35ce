/* The rounds of digests.c, which includes this file once for each instruction set. */

#define ROTATE(x, n) ((x) >> (n) | (x) << (32 - (n)))

#ifdef HAS_TERNARY_LOGIC
#define LOGIC(table, a, b, c) \
    (words) _mm256_ternarylogic_epi32((__m256i)(a), (__m256i)(b), (__m256i)(c), table)
/* The instruction overwrites its first operand, so that is the one which was ready first. */
#define CHOOSE(a, b, c) LOGIC(0xD8, c, b, a)
#define MAJORITY(a, b, c) LOGIC(0xE8, c, b, a)
#define PARITY(a, b, c) LOGIC(0x96, c, b, a)
#define MD5_I(a, b, c) LOGIC(0x63, c, b, a)
/* Keeps the compiler from reordering a sum so that more of it waits for the previous round. */
#define COMPUTE_NOW(x) __asm__("" : "+v"(x))
#else
#define CHOOSE(a, b, c) ((c) ^ ((a) & ((b) ^ (c))))
#define MAJORITY(a, b, c) (((a) & ((b) | (c))) | ((b) & (c)))
#define PARITY(a, b, c) ((a) ^ ((b) ^ (c)))
#define MD5_I(a, b, c) ((b) ^ ((a) | ~(c)))
#define COMPUTE_NOW(x)
#endif

TARGET INLINE void NAMED(md5_round)(words *s, const words *message, uint32_t constant, int i)
{
    static const int shifts[4][4] = {{7, 12, 17, 22}, {5, 9, 14, 20}, {4, 11, 16, 23}, {6, 10, 15, 21}};
    const int order[4] = {i, 5 * i + 1, 3 * i + 5, 7 * i};
    words b = s[(1 - i) & 3], c = s[(2 - i) & 3], d = s[(3 - i) & 3];
    words sum = s[-i & 3] + message[order[i / 16] & 15] + constant;
    COMPUTE_NOW(sum);
    sum += i < 16 ? CHOOSE(b, c, d) : i < 32 ? CHOOSE(d, b, c) : i < 48 ? PARITY(b, c, d) : MD5_I(b, c, d);
    s[-i & 3] = b + ROTATE(sum, 32 - shifts[i / 16][i & 3]);
}

TARGET INLINE void NAMED(sha256_round)(words *s, words *w, const words *message, uint32_t constant, int i)
{
    if (i < 16) {
        words even_bytes = (words){0} + 0x00FF00FF;
        w[i] = CHOOSE(even_bytes, ROTATE(message[i], 24), ROTATE(message[i], 8));
    } else {
        words x = w[(i - 15) & 15], y = w[(i - 2) & 15];
        w[i & 15] += PARITY(ROTATE(x, 7), ROTATE(x, 18), x >> 3) + w[(i - 7) & 15] +
                     PARITY(ROTATE(y, 17), ROTATE(y, 19), y >> 10);
    }
    words a = s[-i & 7], e = s[(4 - i) & 7];
    words sum = s[(7 - i) & 7] + w[i & 15] + constant;
    COMPUTE_NOW(sum);
    sum += CHOOSE(e, s[(5 - i) & 7], s[(6 - i) & 7]) + PARITY(ROTATE(e, 6), ROTATE(e, 11), ROTATE(e, 25));
    s[(3 - i) & 7] += sum;
    s[(7 - i) & 7] = sum + MAJORITY(a, s[(1 - i) & 7], s[(2 - i) & 7]) +
                     PARITY(ROTATE(a, 2), ROTATE(a, 13), ROTATE(a, 22));
}

/* The digests are interleaved: SHA-256 uses the processor while MD5 waits for its last round. */
TARGET INLINE void NAMED(compress)(
    words *state, const char **next, size_t blocks, const struct constants *k, int word_count)
{
    for (size_t offset = 0; offset < blocks * BLOCK; offset += BLOCK) {
        words message[16], schedule[16], s[ALL_WORDS];
        transpose(message, next, offset);
        transpose(message + 8, next, offset + sizeof(words));
        UNROLL for (int i = 0; i < LANES; i++)
            __builtin_prefetch((void *)((uintptr_t)next[i] + offset + 2 * BLOCK));
        UNROLL for (int i = 0; i < word_count; i++)
            s[i] = state[i];
        UNROLL for (int i = 0; i < ROUNDS; i++) {
            NAMED(md5_round)(s, message, k->md5[i], i);
            if (word_count == ALL_WORDS)
                NAMED(sha256_round)(s + MD5_WORDS, schedule, message, k->sha256[i], i);
        }
        UNROLL for (int i = 0; i < word_count; i++)
            state[i] += s[i];
    }
}

TARGET static void NAMED(md5)(words *state, const char **next, size_t blocks, const struct constants *k)
{
    NAMED(compress)(state, next, blocks, k, MD5_WORDS);
}

TARGET static inline void NAMED(both)(words *state, const char **next, size_t blocks, const struct constants *k)
{
    NAMED(compress)(state, next, blocks, k, ALL_WORDS);
}

#undef NAMED
#undef TARGET
#undef CHOOSE
#undef MAJORITY
#undef PARITY
#undef MD5_I
#undef COMPUTE_NOW
