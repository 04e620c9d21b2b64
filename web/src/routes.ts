import { lazy, type ComponentType } from 'react';

const page = (path: string, load: () => Promise<{ default: ComponentType }>) => ({ path, Page: lazy(load) });

/** The first route that matches wins. A page reads its parameters with useParams. */
export const routes = [
  // Overview

  // Sandboxes

  // Templates

  // Runs

  // Hosts and placement

  // Keys, tenants, usage and audit

  page('*', () => import('./pages/NotFoundPage')),
];
