/* Counts how many pods of one shape fit on nodes. kernel.py has the same logic in numpy. */
#include <stdint.h>

#define BITS 20
#define MAX_REPLICAS ((int64_t)1 << 40)
/* These constants have the same names in best_fit.py and kernel.py. */
#define MAX_COUNTED (((int64_t)1 << BITS) - 1)
#define MAX_FREE (((int64_t)1 << 22) - 1)
#define STALE (-1)

/* The arrays of KernelTable in kernel.py, in the same order, followed by the numbers of resources,
 * nodes, clusters and requested resources, and the index of the requested accelerator. */
typedef struct {
    const int64_t *changes, *previous, *before, *free, *rank, *place, *ranges, *resources, *amounts;
    const uint8_t *passes;
    int64_t *rooms, *tightest_keys, *tightest_rows;
    int64_t resource_count, nodes, clusters, request_count, accelerator;
} KernelTable;

/* Return how many pods fit into the free amounts, which are `step` elements apart. The index of the
 * limiting resource is stored in `limit`. */
static int64_t count_fitting(const KernelTable *t, const int64_t *free, int64_t step,
                             int64_t *limit)
{
    /* The first resource is the number of pod slots. */
    int64_t replicas = free[0];
    *limit = 0;
    for (int64_t r = 1; r < t->request_count; r++) {
        int64_t left = free[t->resources[r] * step], amount = t->amounts[r];
        /* Comparing the product first avoids most divisions. */
        if (left < (__int128)replicas * amount) {
            /* Round down for negative amounts too, as numpy does. */
            replicas = left / amount - (left % amount < 0);
            *limit = r;
        }
    }
    return replicas < MAX_REPLICAS ? replicas : MAX_REPLICAS;
}

static int64_t cap(int64_t amount, int64_t most)
{
    return amount < most ? amount : most;
}

/* Return a node's packing key, which is higher for a fuller node, or 0 if no pod fits. */
static int64_t compute_packing_key(const KernelTable *t, int64_t row, int64_t replicas)
{
    if (replicas < 1)
        return 0;
    int64_t left = cap(t->free[t->resources[t->accelerator] * t->nodes + row], MAX_FREE);
    int64_t fullness = (MAX_FREE - left) << BITS | (MAX_COUNTED - cap(replicas, MAX_COUNTED));
    return fullness << BITS | t->rank[row];
}

/* Update a cluster's tightest node after a change to one of its nodes. */
static void follow_tightest(const KernelTable *t, int64_t row, int64_t replicas)
{
    int64_t c = t->place[row], key = compute_packing_key(t, row, replicas);
    if (t->tightest_keys[c] == STALE)
        return;
    if (key > t->tightest_keys[c])
        t->tightest_keys[c] = key, t->tightest_rows[c] = row;
    else if (row == t->tightest_rows[c] && key < t->tightest_keys[c])
        t->tightest_keys[c] = STALE;
}

/* Search a cluster for its tightest node, unless that node is known. */
void find_tightest(const KernelTable *t, int64_t c)
{
    if (t->tightest_keys[c] != STALE)
        return;
    const int64_t *left = t->free + t->resources[t->accelerator] * t->nodes;
    int64_t needed = t->amounts[t->accelerator], fewest = INT64_MAX, highest = 0, limit;
    for (int64_t row = t->ranges[2 * c]; row < t->ranges[2 * c + 1]; row++) {
        if (left[row] < needed || cap(left[row], MAX_FREE) > fewest || !t->passes[row])
            continue;
        int64_t replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        int64_t key = compute_packing_key(t, row, replicas);
        if (key > highest)
            highest = key, fewest = cap(left[row], MAX_FREE), t->tightest_rows[c] = row;
    }
    t->tightest_keys[c] = highest;
}

/* Update the replicas of each cluster for the changes from index `begin` to `end`. */
void follow(const KernelTable *t, int64_t begin, int64_t end)
{
    int64_t limit;
    for (int64_t i = begin; i < end; i++) {
        int64_t row = t->changes[i];
        if (t->previous[i] >= begin || !t->passes[row])
            continue;
        int64_t before = count_fitting(t, t->before + i * t->resource_count, 1, &limit);
        int64_t after = count_fitting(t, t->free + row, t->nodes, &limit);
        t->rooms[t->place[row]] += (after > 0 ? after : 0) - (before > 0 ? before : 0);
        if (t->accelerator)
            follow_tightest(t, row, after);
    }
}

/* Write the keys of the rows from `begin` to `end` into `found`. */
void keys(const KernelTable *t, int64_t begin, int64_t end, int64_t *found)
{
    for (int64_t row = begin; row < end; row++) {
        int64_t limit, replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        int64_t key = replicas > 0 ? replicas << BITS | t->rank[row] : -1 - limit;
        found[row - begin] = t->passes[row] ? key : 0;
    }
}

/* Return the row with the highest key, or -1 if no pod fits. The resource that limits the best node
 * so far rules out nearly all other nodes without a division. */
int64_t best(const KernelTable *t, int64_t begin, int64_t end)
{
    int64_t most = 0, found = -1, rank = -1, limit;
    const int64_t *limiting = t->free;
    /* The amounts of that resource which a node needs to tie with the best one, and to beat it. */
    int64_t same = 1, more = 1;
    for (int64_t row = begin; row < end; row++) {
        if (limiting[row] < (t->rank[row] > rank ? same : more) || !t->passes[row])
            continue;
        int64_t replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        if (replicas < 1 || replicas < most || (replicas == most && t->rank[row] < rank))
            continue;
        most = replicas, found = row, rank = t->rank[row];
        limiting = t->free + t->resources[limit] * t->nodes;
        same = replicas * t->amounts[limit];
        more = same > INT64_MAX - t->amounts[limit] ? INT64_MAX : same + t->amounts[limit];
    }
    return found;
}

/* Return the row with the highest weight on which a pod fits. The higher key breaks ties. */
int64_t preferred(const KernelTable *t, int64_t begin, int64_t end, const int64_t *weights,
                  _Bool packed)
{
    int64_t weight = -1, highest = 0, found = -1, limit;
    for (int64_t row = begin; row < end; row++) {
        if (weights[row - begin] < weight || !t->passes[row])
            continue;
        int64_t replicas = count_fitting(t, t->free + row, t->nodes, &limit);
        if (replicas < 1)
            continue;
        int64_t key =
            packed ? compute_packing_key(t, row, replicas) : replicas << BITS | t->rank[row];
        if (weights[row - begin] > weight || key > highest)
            weight = weights[row - begin], highest = key, found = row;
    }
    return found;
}

/* Map a number of replicas to the common scale, exactly as MostReplicas.scale does. */
static int64_t scale(int64_t replicas)
{
    int64_t next = replicas < 1 << 20 ? replicas + 1 : 1 << 20;
    int64_t doublings = 63 - __builtin_clzll(next);
    return 50 * doublings + (50 * (next - ((int64_t)1 << doublings)) >> doublings);
}

/* Apply pending changes, and return the best row in the cluster with the highest score, or -1. The
 * last three parameters are the fields of Sum in sums.py. */
int64_t choose(const KernelTable *t, int64_t begin, int64_t end, const uint8_t *open,
               const int64_t *owed, const int64_t *points, int64_t most, _Bool scaled)
{
    int64_t highest = -1, cluster = -1;
    follow(t, begin, end);
    for (int64_t c = 0; c < t->clusters; c++) {
        int64_t replicas = t->rooms[c] - (owed ? owed[c] : 0);
        if (!open[c] || replicas <= 0)
            continue;
        int64_t score = points[c] + (scaled ? scale(replicas) : replicas < most ? replicas : most);
        if (score > highest) {
            highest = score;
            cluster = c;
        }
    }
    return cluster < 0 ? -1 : best(t, t->ranges[2 * cluster], t->ranges[2 * cluster + 1]);
}

/* Apply pending changes, and return the row that the policy BestFit chooses, or -1. */
int64_t choose_tightest(const KernelTable *t, int64_t begin, int64_t end, const uint8_t *open,
                        const int64_t *owed)
{
    int64_t highest = -1, found = -1;
    follow(t, begin, end);
    for (int64_t c = 0; c < t->clusters; c++) {
        int64_t replicas = t->rooms[c] - (owed ? owed[c] : 0);
        if (!open[c] || replicas <= 0)
            continue;
        find_tightest(t, c);
        int64_t score =
            t->tightest_keys[c] >> 2 * BITS << BITS | (MAX_COUNTED - cap(replicas, MAX_COUNTED));
        if (score > highest)
            highest = score, found = t->tightest_rows[c];
    }
    return found;
}
