/** The page size of lists. */
export const PAGE_ROWS = 50
