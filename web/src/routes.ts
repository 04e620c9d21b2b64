import { lazy, type ComponentType } from 'react';

const page = (path: string, load: () => Promise<{ default: ComponentType }>) => ({ path, Page: lazy(load) });

/** The first route that matches wins. A page reads its parameters with useParams. */
export const routes = [
  page('/', () => import('./pages/overview/OverviewPage')),

  // Sandboxes
  page('/sandboxes', () => import('./pages/sandboxes/SandboxesPage')),
  page('/sandboxes/volumes', () => import('./pages/sandboxes/VolumesPage')),
  page('/sandboxes/:id/:tab?', () => import('./pages/sandboxes/SandboxPage')),

  // Templates
  page('/templates', () => import('./pages/templates/TemplatesPage')),
  page('/templates/new', () => import('./pages/templates/NewTemplatePage')),
  page('/templates/jobs/:id', () => import('./pages/templates/JobPage')),
  page('/templates/:id', () => import('./pages/templates/TemplatePage')),

  // Runs
  page('/runs', () => import('./pages/runs/RunsPage')),
  page('/runs/new', () => import('./pages/runs/NewRunPage')),
  page('/runs/models', () => import('./pages/runs/ModelsPage')),
  page('/runs/:id', () => import('./pages/runs/RunPage')),

  // Hosts and placement
  page('/hosts', () => import('./pages/hosts/HostsPage')),
  page('/hosts/:id', () => import('./pages/hosts/HostPage')),
  page('/placement', () => import('./pages/hosts/PlacementPage')),
  page('/placement/:id', () => import('./pages/hosts/DecisionPage')),

  // Keys, tenants, usage and audit
  page('/access/:tab?', () => import('./pages/access/AccessPage')),

  page('*', () => import('./pages/NotFoundPage')),
];
