/** What all pages share: the menu, the search, notices and keyboard shortcuts. */

import { useEffect, useRef } from 'preact/hooks';
import { LocationProvider, Route, Router, useLocation } from 'preact-iso/router';
import { needsSignIn } from './api/session';
import { Account, ProviderProblem } from './components/account';
import { useAttention } from './components/attention';
import { Banner } from './components/banner';
import { Brand } from './components/brand';
import { Button } from './components/button';
import { ClusterWarnings } from './components/cluster-warnings';
import { ConnectionStatus } from './components/connection';
import { Notices } from './components/notice';
import { Search } from './components/search';
import { isHelpOpen, Shortcuts } from './components/shortcuts';
import { ThemeButton } from './components/theme';
import { href, pathOf } from './lib/links/base-path';
import { AuditPage } from './pages/audit';
import { BackupsPage } from './pages/backups';
import { ClusterPage } from './pages/cluster';
import { ErrorsPage } from './pages/errors';
import { InboxPage } from './pages/inbox';
import { LimitsPage } from './pages/limits';
import { menuPageOf, menuPages, type Page } from './pages/menu';
import { NotFoundPage } from './pages/not-found';
import { OverviewPage } from './pages/overview';
import { RunPage } from './pages/run';
import { RunsPage } from './pages/runs';
import { SchedulePage } from './pages/schedule';
import { SchedulesPage } from './pages/schedules';
import { SignInPage } from './pages/sign-in';
import { StartPage } from './pages/start';
import { UpcomingPage } from './pages/upcoming';
import { WorkersPage } from './pages/workers';
import { WorkflowPage } from './pages/workflow';
import { WorkflowsPage } from './pages/workflows';

export function App() {
  if (needsSignIn.value) {
    return (
      <>
        <SignInPage />
        <Notices />
      </>
    );
  }
  return (
    <LocationProvider>
      <Button class="skip" onClick={() => document.getElementById('main')?.focus()}>
        Skip to content
      </Button>
      <Sidebar />
      <main id="main" tabIndex={-1}>
        <Banner />
        <ProviderProblem />
        <ClusterWarnings />
        <Router>
          <Route path={href('/')} component={OverviewPage} />
          <Route path={href('/runs')} component={RunsPage} />
          <Route path={href('/runs/:id')} component={RunPage} />
          <Route path={href('/start')} component={StartPage} />
          <Route path={href('/waits')} component={InboxPage} />
          <Route path={href('/errors')} component={ErrorsPage} />
          <Route path={href('/workers')} component={WorkersPage} />
          <Route path={href('/limits')} component={LimitsPage} />
          <Route path={href('/schedules')} component={SchedulesPage} />
          <Route path={href('/schedules/:name')} component={SchedulePage} />
          <Route path={href('/upcoming')} component={UpcomingPage} />
          <Route path={href('/workflows')} component={WorkflowsPage} />
          <Route path={href('/workflows/:name')} component={WorkflowPage} />
          <Route path={href('/cluster')} component={ClusterPage} />
          <Route path={href('/cluster/backups')} component={BackupsPage} />
          <Route path={href('/cluster/audit')} component={AuditPage} />
          <Route default component={NotFoundPage} />
        </Router>
      </main>
      <Notices />
      <Shortcuts />
    </LocationProvider>
  );
}

function Sidebar() {
  const current = menuPageOf(pathOf(useLocation().path));
  return (
    <header class="side">
      <a class="brand" href={href('/')}>
        <Brand />
      </a>
      <Search />
      <nav aria-label="Pages">
        <ul>
          {menuPages().map((page) => (
            <MenuItem key={page.path} page={page} isCurrent={page === current} />
          ))}
        </ul>
      </nav>
      <div class="foot">
        <Account />
        <ConnectionStatus />
        <ThemeButton />
        <Button class="quiet" onClick={() => (isHelpOpen.value = true)}>
          Keyboard
        </Button>
      </div>
    </header>
  );
}

function MenuItem({ page: { name, path }, isCurrent }: { page: Page; isCurrent: boolean }) {
  const link = useRef<HTMLAnchorElement>(null);
  useEffect(() => {
    // On narrow pages, the menu is a single line that scrolls.
    if (isCurrent) link.current?.scrollIntoView({ block: 'nearest', inline: 'center' });
  }, [isCurrent]);
  return (
    <li>
      <a ref={link} href={href(path)} aria-current={isCurrent ? 'page' : undefined}>
        {name}
        {path === '/waits' && <AttentionCount />}
      </a>
    </li>
  );
}

function AttentionCount() {
  const { count } = useAttention();
  if (count === '0') return null;
  return (
    <>
      {' '}
      <span class="menu-count">
        {count}
        <span class="hidden"> need attention</span>
      </span>
    </>
  );
}
