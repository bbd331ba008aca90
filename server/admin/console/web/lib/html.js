// Re-exports Preact and htm, so that no other module imports from the vendor directory.
import { Component, createContext, h, render } from '../vendor/preact.js';
import htm from '../vendor/htm.js';

export { Component, createContext, render };
export { useContext, useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from '../vendor/hooks.js';
export const html = htm.bind(h);
